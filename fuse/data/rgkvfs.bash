# bash completion for rgkvfs: what its help names, what mount(8) knows besides, and directories

# Bash breaks words at "=": the list of options is taken from the line, and what is completed is its last word.
_rgkvfs_options() {
    local list=$2 last words
    last=${list##*,}
    if [[ $last == commit=* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "write auto close" -- "${last#*=}")
    elif [[ $last == locks=* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "local cluster" -- "${last#*=}")
    elif [[ $last == ctrl=* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "rw ro none" -- "${last#*=}")
    elif [[ $last == poll=* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "auto off" -- "${last#*=}")
    elif [[ $last == inotify=* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "on off" -- "${last#*=}")
    elif [[ $last == wait=* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "forever" -- "${last#*=}")
    elif [[ $last == data=* || $last == key=* ]]; then
        mapfile -t COMPREPLY < <(compgen -f -- "${last#*=}")
    elif [[ $last != *=* ]]; then
        words=$("${COMP_WORDS[0]}" help options 2>/dev/null | grep -oE -- '-o [a-z_]+(=[a-z]*)?' | cut -c 4- |
            grep -vx options)
        mapfile -t COMPREPLY < <(compgen -P "${1%"$last"}" -W "$words nosuid nodev noexec noatime _netdev nofail noauto" -- "$last")
        [[ ${COMPREPLY[0]-} != *= ]] || compopt -o nospace 2>/dev/null
    fi
}

# Prints the first column of the tables with these heads in `rgkvfs volume list [NAME]`. A command that hangs is not
# waited for. Only plain names are printed, because compgen expands its words.
_rgkvfs_listed() {
    local list
    IFS= read -r -d '' -t 2 list < <(timeout 2 "${COMP_WORDS[0]}" volume list -- "${@:2}" 2>/dev/null)
    sed -nE "/^($1) /,/^\$/{/^($1) /!s/^([[:alnum:]_][[:alnum:]._@+-]*) .*/\\1/p}" <<<"$list"
}

# Bash breaks words at "@" and "=", so the words are taken from the line. It keeps an "@" in the word that it replaces.
_rgkvfs_volume() {
    local line=$1 word=${1##* } typed offers='' name
    read -ra typed <<<"${line% *} "
    local verb=${typed[2]-} place=0
    for name in "${typed[@]:3}"; do [[ $name == -* ]] || place=$((place + 1)); done
    if [ -z "$verb" ]; then
        offers=$("${COMP_WORDS[0]}" volume --help 2>/dev/null | grep -oE '^  [a-z]+')
    elif [[ $word == -* ]]; then
        offers="--help $("${COMP_WORDS[0]}" volume "$verb" --help 2>/dev/null | sed 1q | grep -oE -- '--[a-z-]+')"
    elif [[ $word != *=* && ($word == */* || $verb$place =~ ^(import0|mount1)$) ]]; then
        mapfile -t COMPREPLY < <(compgen -d -- "$word")
        return
    elif [[ $place -gt 0 && $verb =~ ^(create|set)$ || $place -gt 1 && $verb =~ ^(import|clone)$ ]]; then
        offers="size= private= snapshots= shared="
        [[ $word != *=* ]] || offers="size=none {private,shared}={true,false} snapshots={on,off}"
    elif [[ $place = 0 && $word == *@* && $verb =~ ^(remove|rm|rollback|clone)$ ]]; then
        offers=$(_rgkvfs_listed SNAPSHOT "${word%@*}")
        [ -n "$offers" ] || offers=$(_rgkvfs_listed SNAPSHOT "${word%%@*}")
    elif [[ $place = 0 && $verb != create ]]; then
        offers=$(_rgkvfs_listed "$([ "$verb" = restore ] && echo REMOVED || echo NAME)")
        [ "$verb" != rollback ] || offers=${offers//$'\n'/@ }${offers:+@}
    fi
    mapfile -t COMPREPLY < <(compgen -W "$offers" -- "$word")
    [[ ${COMPREPLY[0]-} != *[@=] ]] || compopt -o nospace 2>/dev/null
    compopt +o filenames 2>/dev/null
    [[ $word != *=* ]] || COMPREPLY=("${COMPREPLY[@]#*=}")
    [[ $word != *@* || ${COMP_WORDBREAKS-} != *@* ]] || COMPREPLY=("${COMPREPLY[@]/#*@/@}")
}

_rgkvfs() {
    local cur=${COMP_WORDS[COMP_CWORD]} before=${COMP_LINE:0:${COMP_POINT:-0}} verbs
    COMPREPLY=()
    [ -n "$before" ] || before=${COMP_WORDS[*]}
    [ "$cur" != = ] || cur=
    if [ "${COMP_WORDS[1]}" = volume ] && [ "$COMP_CWORD" -gt 1 ]; then
        _rgkvfs_volume "$before"
    elif [[ ${COMP_WORDS[1]} =~ ^(get|put|del|export|import)$ && $cur == -* ]]; then
        verbs=$("${COMP_WORDS[0]}" "${COMP_WORDS[1]}" --help 2>/dev/null | grep -oE '^  --[a-z-]+')
        mapfile -t COMPREPLY < <(compgen -W "$verbs --help" -- "$cur")
    elif [[ ${COMP_WORDS[1]} =~ ^(lock|register|get|put|del|export|import)$ ]] && [ "$COMP_CWORD" -gt 1 ]; then
        mapfile -t COMPREPLY < <(compgen -f -- "$cur")
    elif [ "${COMP_WORDS[1]}" = backup ] && [[ $cur == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "--every --config --now --replace --run --help" -- "$cur")
    elif [ "${COMP_WORDS[1]}" = notify ] && [[ $cur == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "--config --help" -- "$cur")
    elif [ "${COMP_WORDS[1]}" = watch ] && [ "$COMP_CWORD" -gt 1 ]; then
        mapfile -t COMPREPLY < <(compgen -f -W "${cur:+--json --ready --wait --list --after}" -- "$cur")
    elif [[ ${COMP_WORDS[1]} =~ ^(init|connect|resume|token|recover|restore)$ && $cur == -* ]]; then
        verbs=$("${COMP_WORDS[0]}" "${COMP_WORDS[1]}" --help 2>/dev/null | grep -oE '^  --[a-z-]+')
        mapfile -t COMPREPLY < <(compgen -W "$verbs --help" -- "$cur")
    elif [ "${COMP_WORDS[1]}" = token ] && [ "$COMP_CWORD" = 2 ]; then
        mapfile -t COMPREPLY < <(compgen -W "list revoke" -- "$cur")
    elif [ "${COMP_WORDS[1]}" = invite ] && [ "$COMP_CWORD" -gt 1 ] && [ "$COMP_CWORD" -le 3 ] && [[ $cur != -* ]]; then
        [ "$COMP_CWORD" = 2 ] || mapfile -t COMPREPLY < <(compgen -W "read write admin" -- "$cur")
    elif [[ ${COMP_WORDS[1]} =~ ^(grow|page)$ ]] && [ "$COMP_CWORD" = 2 ] && [[ $cur != [-./]* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "on off" -- "$cur")
    elif [ "${COMP_WORDS[1]}" = plugin ] && [ "$COMP_CWORD" = 2 ]; then
        verbs=$("${COMP_WORDS[0]}" plugin --help 2>/dev/null | grep -oE '^  [a-z]+')
        mapfile -t COMPREPLY < <(compgen -W "$verbs" -- "$cur")
    elif [ "${COMP_WORDS[*]:1:2}" = "plugin manifest" ]; then
        verbs=$("${COMP_WORDS[0]}" plugin --help 2>/dev/null | grep -oE '^    --[a-z]+')
        mapfile -t COMPREPLY < <(compgen -W "$verbs" -- "$cur")
    elif [ "${COMP_WORDS[1]}" = evict ] && [ "$COMP_CWORD" = 2 ] && [[ $cur != -* ]]; then
        # Only plain names are offered, because compgen expands its words.
        verbs=$(timeout 1 "${COMP_WORDS[0]}" volume list --json 2>/dev/null |
            grep -o '{"name": "[[:alnum:]._-]*", "owner": "' | cut -d '"' -f 4)
        mapfile -t COMPREPLY < <(compgen -W "$verbs" -- "$cur")
    elif [[ ${before% *} == *" -o" ]]; then
        _rgkvfs_options "$cur" "${before##* }"
    elif [[ $cur == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "-o -f -d --help --version --json --verbose --cluster --config" -- "$cur")
    elif [ "$COMP_CWORD" = 1 ] || [ "$COMP_CWORD ${COMP_WORDS[1]}" = "2 help" ]; then
        verbs=$("${COMP_WORDS[0]}" --help 2>/dev/null |
            sed -n '/^Commands/,/^$/s/^  \([a-z]*\) .*/\1/p; /^More/,/^$/s/^  .*   //p')
        [ "$COMP_CWORD" = 1 ] || verbs+=" options"
        mapfile -t COMPREPLY < <(compgen -W "$verbs" -- "$cur"; compgen -d -- "$cur")
    else
        mapfile -t COMPREPLY < <(compgen -d -- "$cur")
    fi
}
complete -o filenames -F _rgkvfs rgkvfs
