// The two commands share nearly all of their code, which thus becomes machine code only once.
#include <cstring>

int cmake_main(int, char const *const *), ctest_main(int, char const *const *);

int main(int count, char **arguments) {
  const char *slash = std::strrchr(*arguments, '/');
  return (std::strcmp(slash ? slash + 1 : *arguments, "ctest") ? cmake_main : ctest_main)(count, arguments);
}
