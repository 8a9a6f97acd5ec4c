// Linked into the programs of the preset coverage. gcov saves its counters in an exit handler, which _exit skips.

void __gcov_dump(void);
_Noreturn void __real__exit(int status);

_Noreturn void __wrap__exit(int status) {
  __gcov_dump();
  __real__exit(status);
}
