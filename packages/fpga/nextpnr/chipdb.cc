// Replaces common/kernel/embed.cc of nextpnr, which maps the chip databases with Boost. WASI cannot map files.
#include <fstream>
#include <map>
#include <memory>

#include "embed.h"

NEXTPNR_NAMESPACE_BEGIN

const void *get_chipdb(const std::string &name)
{
    static std::map<std::string, std::unique_ptr<char[]>> loaded;
    auto &data = loaded[name];
    if (!data) {
        std::ifstream file(EXTERNAL_CHIPDB_ROOT "/" + name, std::ios::binary | std::ios::ate);
        if (!file)
            return nullptr;
        std::streamsize size = file.tellg();
        data.reset(new char[size]);
        if (!file.seekg(0).read(data.get(), size))
            data.reset();
    }
    return data.get();
}

NEXTPNR_NAMESPACE_END
