// A build has no network and no threads. CMake reports these errors to the project that asks for them.
#include <cm3p/curl/curl.h>
#include <cm3p/uv.h>

static char handle;
static curl_version_info_data version;

CURLcode curl_global_init(long) { return CURLE_OK; }
CURLsslset curl_global_sslset(curl_sslbackend, const char *, const curl_ssl_backend ***) { return CURLSSLSET_NO_BACKENDS; }
void curl_global_cleanup() {}
curl_version_info_data *curl_version_info(CURLversion) { return &version; }
CURL *curl_easy_init() { return &handle; }
CURLcode(curl_easy_setopt)(CURL *, CURLoption, ...) { return CURLE_OK; }
CURLcode curl_easy_perform(CURL *) { return CURLE_NOT_BUILT_IN; }
CURLcode(curl_easy_getinfo)(CURL *, CURLINFO, ...) { return CURLE_NOT_BUILT_IN; }
const char *curl_easy_strerror(CURLcode) { return "this CMake cannot download; make the file an input with assize.fetch"; }
char *curl_easy_escape(CURL *, const char *, int) { return &handle; }
void curl_easy_cleanup(CURL *) {}
void curl_free(void *) {}
time_t curl_getdate(const char *, const time_t *) { return -1; }
curl_slist *curl_slist_append(curl_slist *, const char *) { return nullptr; }
void curl_slist_free_all(curl_slist *) {}

int uv_async_send(uv_async_t *) { return UV_ENOSYS; }
