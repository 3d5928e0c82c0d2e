// Catches exceptions from its own code and from the library.
#include <filesystem>
#include <iostream>
#include <stdexcept>
#include <string>

struct Guard {
  ~Guard() { std::cout << "unwound\n"; }
};

template <class Error, class Work> void expect(const char *name, Work work) {
  try {
    work();
  } catch (const Error &) {
    std::cout << "caught " << name << "\n";
  }
}

int main() {
  expect<std::exception>("own", [] {
    Guard guard;
    throw std::runtime_error("own");
  });
  expect<std::invalid_argument>("stoi", [] { return std::stoi("x"); });
  expect<std::filesystem::filesystem_error>("file_size", [] { return std::filesystem::file_size("/missing"); });
}
