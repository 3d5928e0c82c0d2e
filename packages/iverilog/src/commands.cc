// Runs the commands of the driver as function calls: the preprocessor `ivlpp` and the compiler `ivl`.
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <string>
#include <unistd.h>
#include <vector>

int ivl_main(int, char **);
extern "C" {
int ivlpp_main(int, char **);
FILE *__real_fopen(const char *, const char *);
FILE *ivlpp_output, *ivl_input;
// The linker places the variables of the preprocessor between these.
extern char first_data[], last_data[], first_bss[], last_bss[];
}

// Temporary files stay in memory, because a program may have no access to /tmp.
extern "C" FILE *__wrap_fopen(const char *path, const char *mode) {
  if (strncmp(path, MEMORY "/", strlen(MEMORY "/")) != 0) return __real_fopen(path, mode);
  struct Content { char *data; size_t size; };
  static std::map<std::string, Content> files;
  Content &content = files[path];
  if (mode[0] == 'w') return open_memstream(&content.data, &content.size);
  FILE *copy = tmpfile();
  fwrite(content.data, 1, content.size, copy);
  rewind(copy);
  return copy;
}

// The preprocessor runs again for each library file, and expects the state of a new process.
static void reset_preprocessor() {
  static const std::string initial(first_data, (uintptr_t)last_data - (uintptr_t)first_data);
  initial.copy(first_data, initial.size());
  memset(first_bss, 0, (uintptr_t)last_bss - (uintptr_t)first_bss);
}

static int call(std::vector<std::string> words, FILE *output) {
  // The programs keep pointers to their arguments.
  char **argv = new char *[words.size() + 1]();
  for (size_t i = 0; i < words.size(); i++) argv[i] = strdup(words[i].c_str());
  optind = 0;
  if (words[0] == IVL_ROOT "/ivl") return ivl_main(words.size(), argv);
  if (words[0] != IVL_ROOT "/ivlpp") {
    fprintf(stderr, "cannot run `%s`: WASI has no processes\n", argv[0]);
    return 1;
  }
  reset_preprocessor();
  ivlpp_output = output;
  return ivlpp_main(words.size(), argv);
}

static std::vector<std::string> split(const char *command) {
  std::vector<std::string> words(1);
  for (bool quoted = false; *command; command++) {
    if (*command == '"') quoted = !quoted;
    else if (quoted || (*command != ' ' && *command != '|')) words.back() += *command;
    else if (!words.back().empty()) words.emplace_back();
    if (!quoted && *command == '|') words.insert(words.end() - 1, "|");
  }
  return words;
}

static FILE *capture(const std::vector<std::string> &words) {
  FILE *output = tmpfile();
  call(words, output);
  rewind(output);
  return output;
}

FILE *popen(const char *command, const char *) { return capture(split(command)); }
int pclose(FILE *stream) { return fclose(stream); }

// The driver's commands have the forms `A`, `A | B` and `A > FILE`.
int system(const char *command) {
  std::vector<std::string> words;
  FILE *output = stdout;
  auto all = split(command);
  for (auto word = all.begin(); word != all.end(); word++) {
    if (*word == "|") {
      ivl_input = capture(words);
      words.clear();
    } else if (*word == ">") {
      output = fopen((++word)->c_str(), "w");
      if (!output) return perror(word->c_str()), 1 << 8;
    } else {
      words.push_back(*word);
    }
  }
  int status = call(words, output);
  if (fflush(output) != 0) perror("cannot write the output"), status = 1;
  // The status counts errors, but WASI reserves the numbers above 125.
  return (status < 0 || status > 125 ? 125 : status) << 8;
}
