// Reads Git repositories. `archive` is here; the other commands are the examples of libgit2.
#include "common.h"

static struct { FILE *file; const char *prefix; git_repository *repository; long long time, size; } tar;

static void put(const void *data, size_t size) {
  static const char zeros[512];
  size_t padding = -size % 512;
  if (fwrite(data, 1, size, tar.file) != size || fwrite(zeros, 1, padding, tar.file) != padding)
    fatal("cannot write the archive:", strerror(errno));
  tar.size += size + padding;
}

// Completes a ustar header that contains the names, and writes it with its data.
static void put_record(char *header, char type, unsigned mode, const void *data, size_t size) {
  sprintf(header + 100, "%07o%c%07o%c%07o%c%011zo%c%011llo", mode, 0, 0, 0, 0, 0, size, 0, tar.time);
  memset(header + 148, ' ', 8);
  header[156] = type;
  memcpy(header + 257, "ustar\00000root", 12);
  strcpy(header + 297, "root");
  sprintf(header + 329, "%07o%c%07o", 0, 0, 0);
  unsigned sum = 0;
  for (int i = 0; i < 512; i++) sum += (unsigned char)header[i];
  sprintf(header + 148, "%07o", sum);
  put(header, 512);
  put(data, size);
}

// Appends a pax record, which begins with its own length.
static void add_pax(FILE *pax, const char *key, const char *value, size_t size) {
  size_t length = strlen(key) + size + 4;
  for (size_t power = 1; length / 10 >= power; power *= 10) length++;
  fprintf(pax, "%zu %s=%.*s\n", length, key, (int)size, value);
}

// The layout is that of Git, so that both programs write the same bytes.
static void put_entry(const char *path, const git_oid *id, git_filemode_t mode) {
  char header[512] = {0}, *records;
  size_t length = strlen(path), size = 0, pax_size;
  FILE *pax = open_memstream(&records, &pax_size);
  size_t split = length - (path[length - 1] == '/');
  if (split > 155) split = 155;
  while (split > 0 && path[--split] != '/') {}
  if (length <= 100) {
    memcpy(header, path, length);
  } else if (split > 0 && length - split - 1 <= 100) {
    memcpy(header + 345, path, split);
    memcpy(header, path + split + 1, length - split - 1);
  } else {
    sprintf(header, "%s.data", git_oid_tostr_s(id));
    add_pax(pax, "path", path, length);
  }

  git_blob *blob = NULL;
  const char *data = "";
  if (mode != GIT_FILEMODE_TREE && mode != GIT_FILEMODE_COMMIT) {
    check_lg2(git_blob_lookup(&blob, tar.repository, id), "cannot read", path);
    data = git_blob_rawcontent(blob);
    size = git_blob_rawsize(blob);
  }
  if (mode == GIT_FILEMODE_LINK && size <= 100) {
    memcpy(header + 157, data, size);
  } else if (mode == GIT_FILEMODE_LINK) {
    sprintf(header + 157, "see %s.paxheader", git_oid_tostr_s(id));
    add_pax(pax, "linkpath", data, size);
  }
  fclose(pax);
  if (pax_size > 0) {
    char extension[512] = {0};
    sprintf(extension, "%s.paxheader", git_oid_tostr_s(id));
    put_record(extension, 'x', 0666, records, pax_size);
  }
  if (!blob) put_record(header, '5', 0775, "", 0);
  else if (mode == GIT_FILEMODE_LINK) put_record(header, '2', 0777, "", 0);
  else put_record(header, '0', mode == GIT_FILEMODE_BLOB_EXECUTABLE ? 0775 : 0664, data, size);
  free(records);
  git_blob_free(blob);
}

static int visit(const char *directory, const git_tree_entry *entry, void *unused) {
  const char *slash = git_tree_entry_type(entry) == GIT_OBJECT_BLOB ? "" : "/";
  char *path;
  if (asprintf(&path, "%s%s%s%s", tar.prefix, directory, git_tree_entry_name(entry), slash) < 0) return -1;
  put_entry(path, git_tree_entry_id(entry), git_tree_entry_filemode(entry));
  free(path);
  return 0;
}

static int archive(git_repository *repository, int argc, char **argv) {
  const char *usage = "usage: lg2 archive [--format=tar] [--prefix=PREFIX] [-o FILE.tar] COMMIT";
  const char *format = "tar", *output = NULL, *revision = NULL;
  struct args_info args = ARGS_INFO_INIT;
  tar.prefix = "";
  for (args.pos = 1; args.pos < argc; args.pos++) {
    if (match_str_arg(&tar.prefix, &args, "--prefix") || match_str_arg(&format, &args, "--format") ||
        match_str_arg(&output, &args, "--output") || match_str_arg(&output, &args, "-o")) continue;
    if (revision || argv[args.pos][0] == '-') fatal(usage, NULL);
    revision = argv[args.pos];
  }
  // Git chooses a compression by the extension.
  const char *extension = output ? strrchr(output, '.') : NULL;
  if (!revision || strcmp(format, "tar") || (extension && strcmp(extension, ".tar"))) fatal(usage, NULL);

  git_object *object;
  git_commit *commit;
  git_tree *tree;
  check_lg2(git_revparse_single(&object, repository, revision), "unknown revision", revision);
  check_lg2(git_object_peel((git_object **)&commit, object, GIT_OBJECT_COMMIT), "not a commit:", revision);
  check_lg2(git_commit_tree(&tree, commit), "cannot read the tree of", revision);
  tar.repository = repository;
  tar.time = git_commit_time(commit);
  tar.file = output ? fopen(output, "wb") : stdout;
  if (!tar.file) fatal("cannot create", output);

  char header[512] = "pax_global_header", comment[64];
  put_record(header, 'g', 0666, comment, sprintf(comment, "52 comment=%s\n", git_oid_tostr_s(git_commit_id(commit))));
  if (*tar.prefix && strchr(tar.prefix, 0)[-1] == '/') put_entry(tar.prefix, git_tree_id(tree), GIT_FILEMODE_TREE);
  check_lg2(git_tree_walk(tree, GIT_TREEWALK_PRE, visit, NULL), "cannot read the tree of", revision);
  for (int end = 0; end < 2 || tar.size % 10240; end++) put("", 1);
  if (fclose(tar.file)) fatal("cannot write the archive:", strerror(errno));
  return 0;
}

static const struct { const char *name; int (*run)(git_repository *, int, char **); } commands[] = {
  {"archive", archive}, {"blame", lg2_blame}, {"cat-file", lg2_cat_file}, {"describe", lg2_describe},
  {"diff", lg2_diff}, {"for-each-ref", lg2_for_each_ref}, {"log", lg2_log}, {"ls-files", lg2_ls_files},
  {"rev-list", lg2_rev_list}, {"rev-parse", lg2_rev_parse}, {"status", lg2_status}, {0},
};

int main(int argc, char **argv) {
  int first = 1;
  for (; first + 1 < argc && !strcmp(argv[first], "-C"); first += 2)
    if (chdir(argv[first + 1])) fatal("cannot change to", argv[first + 1]);
  for (int i = 0; first < argc && commands[i].name; i++) {
    if (strcmp(argv[first], commands[i].name)) continue;
    git_repository *repository;
    check_lg2(git_libgit2_init() < 0, "cannot start libgit2", NULL);
    check_lg2(git_repository_open_ext(&repository, ".", 0, NULL), "cannot open the repository", NULL);
    check_lg2(commands[i].run(repository, argc - first, argv + first), "cannot run", commands[i].name);
    return 0;
  }
  fputs("usage: lg2 [-C DIRECTORY] COMMAND [ARGUMENT]...\ncommands:", stderr);
  for (int i = 0; commands[i].name; i++) fprintf(stderr, " %s", commands[i].name);
  fputs("\n", stderr);
  return 129;
}
