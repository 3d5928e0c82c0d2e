// Lets programs under Wine use the Git of Linux, because no registry has Git for Windows.
#include <fcntl.h>
#include <io.h>
#include <stdio.h>
#include <windows.h>

int main(int count, char **words) {
  int (*spawn)(char **, int) = (void *)GetProcAddress(GetModuleHandleA("ntdll"), "__wine_unix_spawnvp");
  char *(*on_linux)(WCHAR *) = (void *)GetProcAddress(GetModuleHandleA("kernel32"), "wine_get_unix_file_name");
  // A program of Linux cannot write to a pipe of Wine.
  WCHAR path[MAX_PATH];
  GetTempFileNameW(L"C:\\windows\\temp", L"git", 0, path);
  char *command[64] = {"sh", "-c", "git -C \"$@\" >\"$0\" 2>/dev/null", on_linux(path), on_linux(L".")};
  for (int n = 1; n < count && n < 59; n++) command[n + 4] = words[n];
  int status = spawn(command, TRUE);
  _setmode(1, _O_BINARY);
  FILE *output = _wfopen(path, L"rb");
  for (int byte; (byte = getc(output)) != EOF;) putchar(byte);
  fclose(output);
  _wremove(path);
  return status;
}
