// The memory statistics of ngspice. A module has at most 4 GiB, and its memory never shrinks.
unsigned long long getMemorySize(void) { return 1ULL << 32; }
unsigned long long getCurrentRSS(void) { return __builtin_wasm_memory_size(0) * 65536ULL; }
unsigned long long getPeakRSS(void) { return getCurrentRSS(); }
unsigned long long getAvailableMemorySize(void) { return getMemorySize() - getCurrentRSS(); }
