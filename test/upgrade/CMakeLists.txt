# It compiles an earlier release first, so test/run runs it only when it is asked for this label or for all.
bellhop_python_tests(upgrade)
set_tests_properties(upgrade/old_sidecar PROPERTIES TIMEOUT 3600)
set_tests_properties(upgrade/old_reads_fallback PROPERTIES TIMEOUT 3600 DEPENDS upgrade/old_sidecar)
