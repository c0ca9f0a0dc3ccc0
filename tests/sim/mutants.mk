# rgkv-sim-mutants is the simulator with the known bugs of src/base/mutant.h. Only the files with a mutant are compiled
# again. The linker takes the other files from the ordinary libraries.

simulated_sources = $(filter %.c,$(foreach name,node client store wire ctrl kv raft base,$(lib$(name)_a_SOURCES)))
mutated_objects := $(patsubst %.c,mutants/%.o,$(shell cd '$(top_srcdir)' && grep -l MUTANT $(simulated_sources)))
mutated_main_objects := $(patsubst %.c,mutants/%.o,$(filter %.c,$(rgkv_sim_SOURCES)))

$(mutated_objects) $(mutated_main_objects): mutants/%.o: %.c
	$(AM_V_CC)$(MKDIR_P) $(@D) && $(COMPILE) -DRGKV_MUTANTS $(UV_CFLAGS) $(ROCKSDB_CFLAGS) -MMD -MP -c -o $@ $<
-include $(wildcard $(mutated_objects:.o=.d) $(mutated_main_objects:.o=.d))

rgkv-sim-mutants: $(mutated_main_objects) $(mutated_objects) $(filter %.a,$(rgkv_sim_LDADD))
	$(AM_V_CCLD)$(LINK) $(rgkv_sim_LDFLAGS) $(filter %.o,$^) $(rgkv_sim_LDADD) $(LIBS)

check-mutants: rgkv-sim-mutants
	top_builddir=. sh $(srcdir)/tests/sim/check-mutants.sh
.PHONY: check-mutants
