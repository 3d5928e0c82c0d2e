template <class T> T sum(T a, T b) { return a + b; }

extern "C" int twice(int n) { return sum(n, n); }
