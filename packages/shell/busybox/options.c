// Translates the long options of GNU that BusyBox knows only by their letters.
#include "libbb.h"

// The utilities, and their options. A colon marks an option with a value, and `-` one that changes nothing here.
static const char *const TABLE[][2] = {
    {" base64 ", " decode=d ignore-garbage=i wrap=w: "},
    {" basename ", " multiple=a suffix=s: "},
    {" cat ", " number=n number-nonblank=b show-all=A show-nonprinting=v "},
    {" chmod ", " changes=c quiet=f recursive=R silent=f verbose=v "},
    {" cmp ", " bytes=n: quiet=s silent=s verbose=l "},
    {" cp ", " no-preserve=- "},
    {" cut ", " bytes=b: characters=c: delimiter=d: fields=f: only-delimited=s "},
    {" du ", " all=a bytes=b dereference=L human-readable=h max-depth=d: summarize=s total=c "},
    {" expand unexpand ", " all=a first-only=f initial=i tabs=t: "},
    {" fold ", " bytes=b spaces=s width=w: "},
    {" grep egrep fgrep ",
     " after-context=A: before-context=B: context=C: count=c extended-regexp=E file=f: files-with-matches=l"
     " files-without-match=L fixed-strings=F ignore-case=i invert-match=v line-buffered=- line-number=n line-regexp=x"
     " max-count=m: no-filename=h no-messages=s only-matching=o quiet=q recursive=r regexp=e: silent=q text=a"
     " with-filename=H word-regexp=w "},
    {" head tail ", " bytes=c: lines=n: quiet=q silent=q verbose=v "},
    {" id ", " group=g groups=G name=n real=r user=u "},
    {" ln ", " force=f no-dereference=n no-target-directory=T suffix=S: symbolic=s verbose=v "},
    {" ls ", " all=a almost-all=A classify=F dereference=L directory=d inode=i recursive=R reverse=r size=s "},
    {" md5sum sha1sum sha256sum sha512sum ", " binary=b check=c quiet=s status=s text=t warn=w "},
    {" paste ", " delimiters=d: serial=s "},
    {" pwd ", " logical=L physical=P "},
    {" readlink ", " canonicalize=f no-newline=n quiet=q silent=s verbose=v "},
    {" rm ", " force=f recursive=r verbose=v "},
    {" seq ", " equal-width=w separator=s: "},
    {" shuf ", " echo=e head-count=n: input-range=i: output=o: zero-terminated=z "},
    {" sort ",
     " check=c dictionary-order=d field-separator=t: general-numeric-sort=g human-numeric-sort=h ignore-case=f"
     " ignore-leading-blanks=b key=k: month-sort=M numeric-sort=n output=o: reverse=r stable=s unique=u version-sort=V"
     " zero-terminated=z "},
    {" split ", " bytes=b: lines=l: suffix-length=a: "},
    {" stat ", " dereference=L format=c: terse=t "},
    {" tee ", " append=a ignore-interrupts=i "},
    {" tr ", " complement=c delete=d squeeze-repeats=s "},
    {" truncate ", " no-create=c size=s: "},
    {" uniq ", " check-chars=w: count=c ignore-case=i repeated=d skip-chars=s: skip-fields=f: unique=u "},
    {" wc ", " bytes=c chars=m lines=l max-line-length=L words=w "},
    {" xargs ", " arg-file=a: exit=x max-args=n: max-chars=s: null=0 verbose=t "},
};

static char **shorten(char **argv, const char *options) {
  char **result = xzalloc((2 * string_array_len(argv) + 1) * sizeof *argv), **next = result;
  // After the first operand of xargs, the options belong to another command.
  int ends_at_operand = !strcmp(applet_name, "xargs");
  for (*next++ = *argv++; *argv && strcmp(*argv, "--") && (**argv == '-' || !ends_at_operand); argv++) {
    char *word = *argv, *value = NULL;
    if (is_prefixed_with(word, "--")) {
      char *key = xasprintf(" %.*s=", (int)strcspn(word + 2, "="), word + 2), *found = strstr(options, key);
      if (found && found[strlen(key)] == '-') continue;
      if (found) value = strchr(word, '='), word = xasprintf("-%c", found[strlen(key)]);
    }
    *next++ = word;
    int takes_value = *word == '-' && strlen(word) == 2 && strstr(options, (char[]){'=', word[1], ':', 0});
    if (value && !takes_value) bb_error_msg_and_die("'%s' takes no value", *argv);
    if (takes_value && (value || argv[1])) *next++ = value ? value + 1 : *++argv;
  }
  memcpy(next, argv, string_array_len(argv) * sizeof *argv);
  return result;
}

char **shorten_options(char **argv) {
  char name[16];
  snprintf(name, sizeof name, " %s ", applet_name);
  for (int n = 0; n < ARRAY_SIZE(TABLE); n++) {
    if (strstr(TABLE[n][0], name)) return shorten(argv, TABLE[n][1]);
  }
  return argv;
}
