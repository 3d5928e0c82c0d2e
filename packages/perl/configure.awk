# Does the work of Configure. Reads the settings, a sample of config.sh and config_h.SH, and writes config.sh and
# config.h. The sample supplies the names of all variables, and the values that are the same on every Unix.
FNR == 1 { file++ }
file < 3 && match($0, /^[A-Za-z0-9_]+=/) {
  name = substr($0, 1, RLENGTH - 1)
  text = substr($0, RLENGTH + 1)
  gsub(/^'|'$/, "", text)
  if (name in value) next
  if (file == 2 && text ~ /^(define|undef)$/) text = "undef"
  else if (file == 2 && (name !~ portable || name ~ /^(db|gcc|gnulibc)/)) text = ""
  value[name] = text
  print name "='" text "'" > "/out/config.sh"
}
/^!GROK!THIS!/ { inside = 0 }
inside {
  for (line = ""; match($0, /\$\{?[A-Za-z0-9_]+\}?/); $0 = substr($0, RSTART + RLENGTH)) {
    name = substr($0, RSTART, RLENGTH)
    gsub(/[${}]/, "", name)
    line = line substr($0, 1, RSTART - 1) value[name]
  }
  line = line $0
  if (line ~ /^#undef.*\/\*/) { sub(/\/\*/, "/ *", line); sub(/^#undef/, "/*#define", line) }
  sub(/^#un-def/, "#undef", line)
  print line > "/out/config.h"
}
/^sed <<!GROK!THIS!/ { inside = 1 }
BEGIN {
  portable = "(type|size|format|sign|bits|bytes|_proto|_t|ersion|ersionstring|revision|_max|_min)$|^PERL_|^sPRI|^sSCN"
}
