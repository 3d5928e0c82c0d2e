// The C++ library was compiled for wasip1.
#include <fstream>
#include <iostream>

int main(int, char **argv) { std::cout << std::ifstream(argv[1]).rdbuf(); }
