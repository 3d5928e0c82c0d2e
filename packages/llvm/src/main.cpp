// Starts one of LLVM's tools. The name of the program selects it, or else the first argument, as in `llvm clang -c a.c`.
#include "lld/Common/Driver.h"
#include "llvm/ADT/StringSwitch.h"
#include "llvm/Support/InitLLVM.h"
#include "llvm/Support/LLVMDriver.h"
#include "llvm/Support/Path.h"

using namespace llvm;

using Tool = int(int, char **, const ToolContext &);
Tool clang_main, llvm_ar_main, llvm_nm_main, llvm_objcopy_main, llvm_size_main;

// LLD has thread-local objects with destructors. The only thread ends with the program.
extern "C" int __cxa_atexit(void (*)(void *), void *, void *);
extern "C" int __cxa_thread_atexit(void (*destructor)(void *), void *object, void *library) {
  return __cxa_atexit(destructor, object, library);
}

LLD_HAS_DRIVER(elf)
LLD_HAS_DRIVER(wasm)

template <lld::Driver link> static int linker_main(int argc, char **argv, const ToolContext &) {
  ArrayRef<const char *> arguments(argv, argv + argc);
  return link(arguments, outs(), errs(), /*exitEarly=*/true, /*disableOutput=*/false) ? 0 : 1;
}

static Tool *find_tool(StringRef path) {
  return StringSwitch<Tool *>(sys::path::filename(path))
      .Cases({"clang", "clang++"}, clang_main)
      .Cases({"ld", "ld.lld"}, linker_main<lld::elf::link>)
      .Case("wasm-ld", linker_main<lld::wasm::link>)
      .Cases({"ar", "ranlib"}, llvm_ar_main)
      .Case("nm", llvm_nm_main)
      .Cases({"objcopy", "strip"}, llvm_objcopy_main)
      .Case("size", llvm_size_main)
      .Default(nullptr);
}

int main(int argc, char **argv) {
  InitLLVM init(argc, argv);
  if (Tool *tool = find_tool(argv[0])) return tool(argc, argv, {argv[0], nullptr, false});

  if (Tool *tool = argc > 1 ? find_tool(argv[1]) : nullptr) return tool(argc - 1, argv + 1, {argv[0], argv[1], true});

  errs() << "usage: llvm clang|clang++|ld.lld|wasm-ld|ar|ranlib|nm|objcopy|strip|size ARGUMENT...\n";
  return 2;
}
