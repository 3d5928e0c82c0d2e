# Defines the functions of failing.txt, which is the first file. The headers that follow have their signatures.
NR == FNR {
  if ($1 == "for") is_skipped = $2 != target
  else if ($1 == "=") result = substr($0, 3)
  else if ($1 != "#" && !is_skipped) for (n = 1; n <= NF; n++) results[$n] = result
  next
}

FNR == 1 { printf "#include \"%s\"\n", FILENAME }

/^[A-Za-z].*\);$/ && match($0, /[a-z_0-9]+ *\(/) {
  name = substr($0, RSTART, RLENGTH)
  type = substr($0, 1, RSTART - 1)
  gsub(/[ (]/, "", name)
  if (!(name in results)) next
  body = type ~ /\*/ ? "return " results[name] ", nullptr;" : type ~ /^void/ ? "" : "return " results[name] ";"
  definitions = definitions "__attribute__((weak)) " substr($0, 1, length($0) - 1) " { " body " }\n"
  delete results[name]
}

END {
  printf "%s", definitions
  for (name in results) print "#error no header declares " name
}
