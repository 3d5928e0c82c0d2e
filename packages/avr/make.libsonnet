// Reads a Makefile, so that a package need not repeat its lists. Returns a function that maps the name of a variable to
// the words of all its assignments. Conditions are ignored, and references to other variables are not expanded.
function(unix, text)
  local lines = std.split(std.strReplace(std.strReplace(text, '\\\n', ' '), '\t', ' '), '\n');
  function(name)
    local values = [
      std.split(parts[1], '#')[0]
      for line in lines
      if std.startsWith(line, name)
      for parts in [std.splitLimit(line, '=', 1)]
      if std.length(parts) == 2 && std.rstripChars(parts[0], ' +:') == name
    ];
    assert values != [] : 'the Makefile does not set `%s`' % name;
    std.flatMap(unix.words, values)
