template <int N> constexpr int twice = 2 * N;

extern "C" int step() { return twice<5>; }
