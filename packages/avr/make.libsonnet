// Reads lists from Makefiles and similar files, so that the packages need not repeat them.
{
  words(text):: [it for it in std.split(std.strReplace(std.strReplace(text, '\t', ' '), '\n', ' '), ' ') if it != ''],

  // Returns a function that maps the name of a variable to the words of all its assignments. Conditions are
  // ignored, and references to other variables are omitted.
  parse(text, keep=function(word) !std.member(word, '$') && !std.member(word, '%'))::
    local lines = std.split(std.strReplace(text, '\\\n', ' '), '\n');
    function(name)
      local values = [
        std.split(parts[1], '#')[0]
        for line in lines
        if std.startsWith(line, name)
        for parts in [std.splitLimit(line, '=', 1)]
        if std.length(parts) == 2 && std.rstripChars(parts[0], ' \t+:') == name
      ];
      assert values != [] : 'the Makefile does not set `%s`' % name;
      [it for it in std.flatMap($.words, values) if keep(it)],
}
