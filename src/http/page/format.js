// Numbers for people.

const short = n => String(Number(n.toPrecision(n >= 1000 ? 4 : 3)));

export const count = n => n.toLocaleString("en-US");
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
export const rate = n => (n >= 1e6 ? `${short(n / 1e6)}M` : n >= 1e3 ? `${short(n / 1e3)}k` : short(n));

export function bytes(n) {
    const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let unit = 0;
    for (; n >= 1024 && unit < units.length - 1; unit++)
        n /= 1024;
    return `${short(n)} ${units[unit]}`;
}

export const latency = us => (us >= 1e6 ? `${short(us / 1e6)} s` : us >= 1e3 ? `${short(us / 1e3)} ms` : `${us} µs`);

export function duration(us) {
    const s = Math.round(us / 1e6);
    if (s < 120)
        return `${s} s`;
    if (s < 2 * 3600)
        return `${Math.floor(s / 60)} min`;
    return s < 48 * 3600 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} days`;
}
