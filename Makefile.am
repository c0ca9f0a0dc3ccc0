# Each folder has a module.am that lists its own sources; this file only puts them together.
# src/README.md draws the layers, and tests/source/check-layers.sh keeps them.

AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir) -D_GNU_SOURCE
AM_CFLAGS = -std=gnu23 -O2 -g -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla \
	-Werror=switch -Wno-unused-parameter -Wno-missing-field-initializers \
	$(UNION_CFLAGS) $(CHAR_CFLAGS) $(COPY_CFLAGS) $(SANITIZER_CFLAGS)
AM_LDFLAGS = $(SANITIZER_CFLAGS)
# Automake's default is "cru". An ar that writes no time stamps warns about the "u" for each library.
ARFLAGS = cr

noinst_LIBRARIES =
sbin_PROGRAMS =
noinst_PROGRAMS =
check_PROGRAMS =
EXTRA_PROGRAMS =
systemdsystemunit_DATA =
dist_bashcomp_DATA =
bashcompdir = $(datadir)/bash-completion/completions
UNIT_FROM_IN = $(AM_V_GEN)$(MKDIR_P) $(@D) && \
	sed 's|[@]sbindir[@]|$(sbindir)|g; s|[@]pkglibexecdir[@]|$(pkglibexecdir)|g' '$(srcdir)/$@.in' >$@
AM_DISTCHECK_CONFIGURE_FLAGS = --with-systemdsystemunitdir='$${prefix}/lib/systemd/system'
EXTRA_DIST = LICENSE src/README.md src/RULES.md fuse/README.md
CLEANFILES =
TESTS =
AM_TESTS_ENVIRONMENT = top_srcdir='$(top_srcdir)'; top_builddir='$(top_builddir)'; \
	export top_srcdir top_builddir;
TEST_EXTENSIONS = .sh
LOG_COMPILER = $(top_srcdir)/tests/timed.sh
SH_LOG_COMPILER = $(LOG_COMPILER) $(sanitizer_runner) $(top_srcdir)/tests/isolate.sh

include src/base/module.am
include src/raft/module.am
include src/kv/module.am
include src/rows/module.am
include src/ctrl/module.am
include src/ctrl/status/module.am
include src/wire/module.am
include src/store/module.am
include src/node/module.am
include src/client/module.am
include src/tls/module.am
include src/net/module.am
include src/loop/module.am
include src/auth/module.am
include src/server/module.am
include src/http/module.am
include src/rgkvd/module.am
include fuse/module.am
include fuse/csi/module.am
include src/ctrl/machines/module.am
include src/ctrl/growth/module.am
include src/ctrl/inventory/module.am
include man/module.am
include .package/module.am
include tests/module.am

# They hold the version.
src/rgkvd/rgkvd-main.$(OBJEXT) fuse/rgkvfs-main.$(OBJEXT) fuse/virtual/control/librgkvfs_a-control_text.$(OBJEXT): $(srcdir)/configure.ac

# The kernels of tests/vm.sh, the old releases, and the builds for the other processor and with sanitizers.
distclean-local:
	rm -rf vm cross releases asan sanitizers

help:
	@echo 'make                             rgkvd, rgkvfs and the tools'
	@echo 'make check                       unit tests, fuzz corpora, the simulator, the layers: no root'
	@echo 'make check-unit                  only the unit tests'
	@echo 'make check-seeds                 enough seeds of the simulator to reach every fault and operation'
	@echo 'make check-smoke                 short tests with real daemons and mounts; as root'
	@echo 'make check-system                the other tests with daemons and mounts; TOPIC=locks selects a folder; as root'
	@echo 'make lint                        layout, C, shell scripts, Python, manual pages'
	@echo 'make check-suite                 all of these, several at a time'
	@echo 'make check TESTS=test_kv_ops     one of them; its output is in test_kv_ops.log'
	@echo 'make check-steady                each new or changed script, ten times beside two busy loops; as root'
	@echo 'make check-upgrades              upgrades from the previous release, and the refusal of older ones; needs the git history'
	@echo 'make check-sanitizers            unit tests, simulator seeds, the fuzz corpus, nodes and mounts with sanitizers'
	@echo 'make check-long                  every test in its long form, on Linux 6.1 and 6.12, and on arm64: hours, with a network'
	@echo 'make check-sim SEEDS=1..9        the simulator with these seeds'
	@echo 'make check-mutants               does the simulator catch every known bug?'
	@echo 'make check-fuzz TIME=60          every parser, 60 s each, with clang 22'
	@echo 'make check-asan                  the whole suite with address and undefined-behaviour sanitizers'
	@echo 'make check-timing                the benchmarks that have limits, such as the 10 s of a takeover; on a quiet machine'
	@echo 'make bench-everyday              a short form of the speed table, beside MooseFS and GlusterFS; as root'
	@echo 'make html                        the manual as a web site with search, in html/; it needs Sphinx'
	@echo 'make deb                         packages for Debian'
	@echo 'make bundle                      one archive with all libraries, for other distributions'
	@echo 'make bundles                     that archive for x86-64 and for arm64, with checksums'
	@echo 'make tag                         the tag of the release, for git describe'
	@echo 'make install                     programs, manual, systemd units, completions'
	@echo 'tests/README.md says which test is for what.'
.PHONY: help
