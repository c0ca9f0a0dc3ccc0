# The folder of a test decides its target, so a new test needs no line here. tests/README.md describes the tiers.

in_source = $(sort $(patsubst $(top_srcdir)/%,%,$(wildcard $(addprefix $(top_srcdir)/,$1))))

# Arguments of make that run TESTS and build no other test program. Each target has its own summary file, so that two
# can run at once.
run_tests = check-TESTS check_PROGRAMS= check_LIBRARIES= TEST_SUITE_LOG=$@.log

# ---- tests/unit/FOLDER/test_NAME.c becomes the program test_NAME ----

unit_objects := $(patsubst %.c,%.o,$(call in_source,tests/unit/*/test_*.c))
unit_tests := $(basename $(notdir $(unit_objects)))
unit_libs = libunit.a libnet.a libnode.a libclient.a libwire.a libctrl.a libkv.a libraft.a libstore.a libtls.a libbase.a
test_kv_depth: private unit_ldflags = -Wl,--wrap=overlay_get,--wrap=kv_apply
test_net_crowd: private unit_ldflags = -Wl,--wrap=uv_hrtime
test_node_import_room: private unit_ldflags = -Wl,--wrap=kv_shard_status
test_wal_direct: private unit_ldflags = -Wl,--wrap=pwrite,--wrap=fcntl
test_table_full: private unit_ldflags = -rdynamic

# With -O2 a unit test takes three times as long to compile, and runs no faster. The libraries keep their CFLAGS.
unit_cflags = -Og
$(unit_objects): %.o: %.c
	$(AM_V_CC)$(MKDIR_P) $(@D) && \
	$(COMPILE) $(unit_cflags) $(CMOCKA_CFLAGS) $(FUSE_CFLAGS) $(UV_CFLAGS) $(OPENSSL_CFLAGS) -MMD -MP -c -o $@ $<
-include $(wildcard $(unit_objects:.o=.d))
# These libraries use some of the same names, so each is linked only with the tests of its folder.
library_of/tests/unit/fuse/ = librgkvfs.a
library_of/tests/unit/http/ = libhttp.a
library_of/tests/unit/rgkvd/ = librgkvd.a
$(foreach o,$(unit_objects),$(eval $(basename $(notdir $o)): $o $(library_of/$(dir $o))))
$(unit_tests): $(unit_libs)
	$(AM_V_CCLD)$(LINK) $(unit_ldflags) $(filter-out $(unit_libs),$^) -Wl,--start-group $(unit_libs) -Wl,--end-group \
	-Wl,--as-needed $(CMOCKA_LIBS) $(FUSE_LIBS) $(UV_LIBS) $(TPL_LIBS) $(ROCKSDB_LIBS) $(OPENSSL_LIBS) $(MHD_LIBS) $(LIBS)
$(unit_tests:=.log): %.log: %
	@$(AM_TESTS_ENVIRONMENT) $(LOG_DRIVER) --test-name $< --log-file $@ --trs-file $<.trs -- $(LOG_COMPILE) ./$<

# tests/run.sh compiles the tests in a directory whose CFLAGS are meant for the product. These flags save a fifth.
ifdef QUICK_BUILD
unit_cflags = -O0 -g1 -U_FORTIFY_SOURCE
tests/fuzz/%.o: CFLAGS += $(unit_cflags)
tests/sim/%.o tests/tools/%.o: CFLAGS += -g1
endif

# ---- the tiers ----

TOPIC = *
simulator_tests = $(call in_source,tests/sim/checks/*.sh)
TESTS += $(simulator_tests) $(unit_tests) $(call in_source,tests/source/*.sh) man/check-man.sh
# What depends on the system's libraries, or on the data files of the tarball. tests/distcheck.sh runs these.
library_folders = fuse http loop net rgkvd server store tls wire
library_tests = $(basename $(notdir $(call in_source,$(library_folders:%=tests/unit/%/test_*.c)))) \
	$(filter replay_%,$(check_PROGRAMS)) tests/sim/checks/streams.sh man/check-man.sh
smoke_tests = $(call in_source,tests/smoke/*.sh)
system_tests = $(call in_source,tests/system/$(TOPIC)/*.sh) $(if $(filter *,$(TOPIC)),$(bench_tests))
# The short forms of these benchmarks are tests.
bench_tests = tests/bench/mount.sh tests/bench/keys.sh tests/bench/cliffs.sh tests/bench/terabytes.sh
release_tests = $(call in_source,tests/releases/*.sh)
long_tests = $(call in_source,tests/long/*.sh) tests/distcheck.sh tests/vm.sh tests/arm64.sh

daemon-programs: all $(check_DATA) key_shard $(filter tests/%,$(check_PROGRAMS))
# The tests need only the releases that their scripts name. The others are built on request, to record archives.
old_releases = $(addsuffix /rgkvfs,$(sort $(shell cd '$(top_srcdir)' && grep -oh 'releases/[0-9][0-9.]*' tests/releases/*.sh)))
$(patsubst %,releases/%/rgkvfs,$(shell cut -d ' ' -f 1 '$(top_srcdir)/tests/releases/commits')):
	@sh '$(top_srcdir)/tests/tools/build-release.sh' $(notdir $(@D)) $(@D)
# The packages and the bundle of tests/lib/install-lib.sh. They are not in deb/, which `make deb` may replace meanwhile.
packed-for-tests/made: $(packed)
	@DPKG_DEB_COMPRESSOR_LEVEL=0 bash '$(top_srcdir)/.package/deb.sh' '$(top_srcdir)' '$(PACKAGE_VERSION)' $(@D)/deb
	@bash '$(top_srcdir)/.package/make-bundle.sh' '$(top_srcdir)' '$(PACKAGE_VERSION)' $(@D)/bundle
	@touch $@

check-unit: $(unit_tests)
	@$(MAKE) $(run_tests) TESTS='$(unit_tests)'
check-seeds: rgkv-sim
	@$(MAKE) $(run_tests) TESTS=tests/sim/all-seeds.sh
check-smoke: daemon-programs
	@$(MAKE) $(run_tests) TESTS='$(smoke_tests)'
# check and check-smoke in one pool, so that the unit tests compile while the smoke tests wait.
check-quick: daemon-programs $(check_PROGRAMS)
	@$(MAKE) $(run_tests) TESTS='$(smoke_tests) $(TESTS)'
# What depends most on the releases of libfuse and RocksDB; tests/distro.sh runs it on another system.
check-basic: rgkvd rgkvfs tests/tools/history-load tests/tools/history-check
	@$(MAKE) $(run_tests) TESTS='tests/smoke/basic.sh tests/smoke/two-mounts.sh'
old-releases: $(old_releases)
check-upgrades: daemon-programs old-releases
	@$(MAKE) $(run_tests) TESTS='$(release_tests)'
check-long: daemon-programs old-releases
	@export RGKVFS_FULL=1; status=0; \
	$(MAKE) -k lint check-mutants || status=1; \
	$(MAKE) sanitized-programs && $(MAKE) -C sanitizers $(run_tests) TESTS=tests/some-seeds.sh || status=1; \
	$(MAKE) check TESTS='$(TESTS) $(smoke_tests) $(system_tests) $(release_tests) $(long_tests)' && exit $$status
# SCRIPTS on the command line names the scripts; the default is those that are new or changed. Automake has a variable of
# that name, too, for the scripts that it installs.
check-steady: daemon-programs
	@$(AM_TESTS_ENVIRONMENT) bash '$(top_srcdir)/tests/steady.sh' $(if $(filter command,$(origin SCRIPTS)),$(SCRIPTS))
lint:
	@top_srcdir='$(top_srcdir)' sh '$(top_srcdir)/tests/lint.sh'
check-lint:
	@$(MAKE) $(run_tests) TESTS=tests/lint.sh

# ---- make check-system: scheduled for a machine with few cores ----

# The tests mostly wait, so DAEMON_JOBS of them run at a time.
DAEMON_JOBS = 4
# These check a deadline of the product and use little processor time. They come first, so they run beside each other.
deadline_names = never-hangs interrupted errors-reach stuck control unseen-exit thin-line full-recorder sick-machine \
	sick-hang sick-eio sick-full
deadline_tests = $(filter $(deadline_names:%=\%/%.sh),$(system_tests))
# The longest come next, so that none of them runs alone at the end.
by_wall_time = $(shell sort -k 3,3nr '$(top_srcdir)/tests/costs' | sed -n 's/^\(tests[^ ]*\).*/\1/p')
first_tests = $(deadline_tests) $(filter-out $(deadline_tests),$(filter $(system_tests),$(by_wall_time)))
scheduled_tests = $(first_tests) $(filter-out $(first_tests),$(system_tests))
# Targets that read no clock. They use the processor time that the daemons leave.
BACKGROUND =

check-system:
	@$(MAKE) -j`nproc` daemon-programs
	@status=0; \
	{ test -z '$(BACKGROUND)' || nice $(MAKE) -k -j`nproc` $(BACKGROUND); } & background=$$!; \
	$(MAKE) -j$(DAEMON_JOBS) $(run_tests) TESTS='$(scheduled_tests)' || status=1; \
	wait $$background && exit $$status
check-suite:
	@$(MAKE) -j`nproc` daemon-programs
	@status=0; \
	$(MAKE) -j`nproc` check-smoke || status=1; \
	$(MAKE) check-system BACKGROUND='check check-seeds check-lint' && exit $$status
# For tests/ci, which reads this file without a build directory.
list-scripts:
	@echo $(system_tests) $(release_tests)

.PHONY: old-releases daemon-programs check-unit check-seeds check-smoke check-quick check-basic check-upgrades check-long \
	lint check-lint check-steady check-system check-suite list-scripts
