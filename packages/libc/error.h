#ifndef _ERROR_H
#define _ERROR_H
#ifdef __cplusplus
extern "C" {
#endif
extern unsigned error_message_count;
extern int error_one_per_line;
extern void (*error_print_progname)(void);
void error(int, int, const char *, ...);
void error_at_line(int, int, const char *, unsigned, const char *, ...);
#ifdef __cplusplus
}
#endif
#endif
