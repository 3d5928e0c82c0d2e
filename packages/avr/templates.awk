# Writes the C file and the scripts of each emulation of the linker. Their templates are shell scripts, so this program
# interprets the part of the shell's language that they use. It fails on any other command.
#
# usage: awk -f templates.awk DIRECTORY_OF_LD EMULATION...

function fail(message) {
  print "templates.awk: " message > "/dev/stderr"
  exit 1
}

# Consumes `rest` up to one of the characters in `stop`, and returns that part with its parameters expanded.
function expand(stop,    result, c, name, operator, word) {
  for (result = ""; match(rest, "[$\\\\`" stop "]");) {
    result = result substr(rest, 1, RSTART - 1)
    c = substr(rest, RSTART, 1)
    rest = substr(rest, RSTART + 1)
    if (c == "`") fail("cannot substitute the command `" substr(rest, 1, 40))
    if (c == "\\") {
      c = substr(rest, 1, 1)
      rest = substr(rest, 2)
      if (c != "\n") result = result (c ~ /[$\\`]/ || stop && c == "\"" ? c : "\\" c)
    } else if (c != "$") {
      return result
    } else if (match(rest, /^\{[A-Za-z_0-9]+[-+}]/)) {
      name = substr(rest, 2, RLENGTH - 2)
      operator = substr(rest, RLENGTH, 1)
      rest = substr(rest, RLENGTH + 1)
      word = operator == "}" ? "" : expand("}")
      if (name in variables) result = result (operator == "+" ? word : variables[name])
      else if (operator == "-") result = result word
    } else if (match(rest, /^[A-Za-z_0-9]+/)) {
      name = substr(rest, 1, RLENGTH)
      rest = substr(rest, RLENGTH + 1)
      if (name in variables) result = result variables[name]
    } else {
      fail("cannot expand `$" substr(rest, 1, 40) "`")
    }
  }
  return result rest
}

# The quotes can be dropped, because no result is split into words.
function value(word) {
  rest = word
  gsub(/"/, "", rest)
  return expand("")
}

function holds(condition,    tests, words, i, n) {
  n = split(condition, tests, / && /)
  for (i = 1; i <= n; i++) {
    split(tests[i], words, " ")
    # The only use of `cmp` omits a script that equals another one.
    if (words[1] == "cmp") return 0
    else if (words[1] != "test" && words[1] != "[") fail("cannot evaluate `" condition "`")
    else if (words[2] == "-n" || words[2] == "-z") { if ((value(words[3]) == "") != (words[2] == "-z")) return 0 }
    else if ((value(words[2]) == value(words[4])) != (words[3] == "=")) return 0
  }
  return 1
}

# Returns the next lines of `file`, up to the line `end`.
function until(file, end,    line, text) {
  while ((getline line < file) > 0 && line !~ end) text = text line "\n"
  return text
}

# `skipping` is the depth of the `if` whose current branch does not run, or 0.
function run(file,    line, status, depth, skipping, active, text, name) {
  while ((status = (getline line < file)) > 0) {
    sub(/^[ \t]+/, "", line)
    active = !skipping
    if (line ~ /^(#|then$|$)/) continue
    if (line ~ /^if /) {
      depth++
      gsub(/^if | *;.*/, "", line)
      if (active && !holds(line)) skipping = depth
      continue
    }
    if (active && match(line, /^test .* && /)) {
      text = substr(line, 1, RLENGTH - 4)
      line = substr(line, RLENGTH + 1)
      active = holds(text)
    }
    if (line == "else") {
      if (active || skipping == depth) skipping = active ? depth : 0
    } else if (line == "fi") {
      if (skipping == depth--) skipping = 0
    } else if (line ~ /^(cat|fragment) <<EOF$/) {
      rest = until(file, "^EOF$")
      if (active) printf "%s", expand("") > output
    } else if (line ~ /^case \$\{target\} in$/) {
      until(file, "esac")
    } else if (match(line, /^[A-Za-z_]+=/)) {
      name = substr(line, 1, RLENGTH - 1)
      text = substr(line, RLENGTH + 1)
      text = text == "'" ? until(file, "^'$") : active ? value(text) : ""
      if (active) variables[name] = text
    } else if (active) {
      if (sub(/^source_(em|sh) /, "", line)) run(value(line))
      else fail(file ": cannot run `" line "`")
    }
  }
  if (status < 0) fail("cannot read " file)
  close(file)
}

function write(emulation, template, file, enabled,    names, i) {
  delete variables
  variables["srcdir"] = ld
  variables["EMULATION_NAME"] = emulation
  for (i = split(enabled, names); i > 0; i--) variables[names[i]] = " "
  output = ld "/" file
  run(ld "/emulparams/" emulation ".sh")
  run(ld "/" template)
  close(output)
}

BEGIN {
  ld = ARGV[1]
  scripts["x"] = scripts["xn"] = scripts["xbn"] = scripts["xe"] = "RELOCATING CONSTRUCTING"
  scripts["xu"] = "CONSTRUCTING"
  scripts["xr"] = ""
  for (n = 2; n < ARGC; n++) {
    write(ARGV[n], "emultempl/elf.em", "e" ARGV[n] ".c", "")
    for (suffix in scripts) write(ARGV[n], "scripttempl/avr.sc", "ldscripts/" ARGV[n] "." suffix, scripts[suffix])
  }
}
