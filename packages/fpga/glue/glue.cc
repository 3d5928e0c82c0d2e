namespace Yosys {
const char *yosys_version_str = "Yosys " VERSION " (git sha1 " COMMIT ")";
const char *yosys_git_hash_str = COMMIT;
}

// Yosys expects ABC in a namespace. ABC is compiled as C instead, which takes less time.
extern "C" int Abc_RealMain(int argc, char *argv[]);
namespace abc {
int Abc_RealMain(int argc, char *argv[]) { return ::Abc_RealMain(argc, argv); }
}
