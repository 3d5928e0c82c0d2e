// Writes an OCI layout with one module to /out, in the CNCF's format for Wasm artifacts.
// usage: oci PATH NAME TAG ANNOTATIONS
// PATH is a directory with only one module, or the module, which then gets NAME. ANNOTATIONS is a JSON object.
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>

#include "digest.h"

#define MANIFEST "application/vnd.oci.image.manifest.v1+json"

static Bytes as_bytes(const char *text) { return (Bytes){(const uint8_t *)text, strlen(text)}; }

// Returns a string of JSON.
static char *quoted(const char *text) {
  char *json;
  size_t size;
  FILE *stream = open_memstream(&json, &size);
  for (const unsigned char *next = (const unsigned char *)text; *next; next++)
    fprintf(stream, *next < ' ' || *next == '"' || *next == '\\' ? "\\u%04x" : "%c", *next);
  fclose(stream);
  return formatted("\"%s\"", json);
}

// Returns an array of JSON.
static char *listed(Names names) {
  char *json;
  size_t size;
  FILE *stream = open_memstream(&json, &size);
  for (size_t index = 0; index < names.count; index++) fprintf(stream, "%s%s", index ? "," : "", quoted(names.items[index]));
  fclose(stream);
  return formatted("[%s]", json);
}

static void write_file(const char *path, Bytes bytes) {
  FILE *file = fopen(path, "wb");
  if (!file || fwrite(bytes.data, 1, bytes.size, file) != bytes.size || fclose(file) != 0)
    fail("cannot write `%s`: %s", path, strerror(errno));
}

// Writes a blob, and returns the fields of its descriptor.
static char *add_blob(const char *type, Bytes bytes) {
  Digest digest = sha256(bytes);
  write_file(formatted("/out/blobs/sha256/%s", digest.hex), bytes);
  return formatted("\"mediaType\":\"%s\",\"digest\":\"sha256:%s\",\"size\":%zu", type, digest.hex, bytes.size);
}

// Adds the modules in a directory and below it, by their paths after `prefix`.
static void find_modules(const char *directory, const char *prefix, Names *found) {
  struct dirent **entries;
  int count = scandir(directory, &entries, NULL, alphasort);
  for (int index = 0; index < count; index++) {
    const char *name = entries[index]->d_name;
    if (name[0] == '.') continue;
    if (entries[index]->d_type == DT_DIR) find_modules(formatted("%s/%s", directory, name), formatted("%s%s/", prefix, name), found);
    else if (fnmatch("*.wasm", name, 0) == 0) append(found, formatted("%s%s", prefix, name));
  }
}

static const char *module_path(const char *given) {
  struct stat status;
  if (stat(given, &status) != 0 || !S_ISDIR(status.st_mode)) return given;
  Names found = {0};
  find_modules(given, "", &found);
  if (found.count == 0) fail("`src` has no file that ends in `.wasm`; name the module in `file`");
  if (found.count > 1) fail("`src` has several modules; set `file` to one of %.2000s", listed(found));
  return formatted("%s/%s", given, found.items[0]);
}

static char *configuration(Module module) {
  const char *system = !module.is_component ? "\"wasip1\""
    : formatted("\"wasip2\",\"component\":{\"exports\":%s,\"imports\":%s}", listed(module.exports), listed(module.imports));
  // Readers demand a time, and the real one would change the digest.
  return formatted("{\"created\":\"1970-01-01T00:00:00Z\",\"architecture\":\"wasm\",\"os\":%s,\"layerDigests\":[\"sha256:%s\"]}",
                   system, sha256(module.bytes).hex);
}

int main(int count, char **arguments) {
  if (count != 5) fail("usage: oci PATH NAME TAG ANNOTATIONS");
  const char *given = arguments[1], *tag = arguments[3], *annotations = arguments[4];
  const char *path = module_path(given), *title = file_name(path == given ? arguments[2] : path);
  Module module = read_module(path);
  mkdir("/out/blobs", 0777);
  mkdir("/out/blobs/sha256", 0777);
  char *config = add_blob("application/vnd.wasm.config.v0+json", as_bytes(configuration(module)));
  // `oras pull` skips a layer without a title.
  char *layer = formatted("%s,\"annotations\":{\"org.opencontainers.image.title\":%s}",
                          add_blob("application/wasm", module.bytes), quoted(title));
  char *manifest = add_blob(MANIFEST, as_bytes(formatted(
    "{\"schemaVersion\":2,\"mediaType\":\"" MANIFEST "\",\"config\":{%s},\"layers\":[{%s}],\"annotations\":%s}", config, layer, annotations)));
  write_file("/out/index.json", as_bytes(formatted(
    "{\"schemaVersion\":2,\"manifests\":[{%s,\"annotations\":{\"org.opencontainers.image.ref.name\":%s}}]}", manifest, quoted(tag))));
  write_file("/out/oci-layout", as_bytes("{\"imageLayoutVersion\":\"1.0.0\"}"));
}
