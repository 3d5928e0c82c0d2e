// Splits a shell script into simple commands. Each has `words`, and the `operator` that follows it.
// A word has its `text` in the script, and its `value` without quotes. Nothing is expanded.
function(script)
  local chars = std.stringChars(script);
  local at(index) = if index >= 0 && index < std.length(chars) then chars[index] else '';
  local endWord(state) =
    state { text: '', value: '', words: state.words + if state.text == '' then [] else [{ text: state.text, value: state.value }] };
  local endCommand(state, operator) =
    state { text: '', value: '', words: [], commands: state.commands + [{ words: endWord(state).words, operator: operator }] };

  // `open` has the characters that end the current quotes and substitutions, the innermost first.
  local step(state, index) =
    local char = chars[index], inner = state.open[:1];
    local add(value, changes={}) = state { text: state.text + char, value: state.value + value } + changes;
    local enter(value, closing) = add(value, { open: closing + state.open });
    local isQuote = char == '"' || char == "'";
    local isOutermost = std.length(state.open) <= 1;
    if state.skips then state { skips: false }
    else if char == '\\' && inner != "'" then
      state { text: state.text + char + at(index + 1), value: state.value + at(index + 1), skips: true }
    else if char == inner then add(if isQuote && isOutermost then '' else char, { open: state.open[1:] })
    else if inner == "'" then add(char)
    else if char == '(' && (at(index - 1) == '$' || inner == ')') then enter(char, ')')
    else if char == '`' then enter(char, char)
    else if isQuote && inner != '"' then enter(if inner == '' then '' else char, char)
    else if inner != '' || char == '&' && at(index - 1) == '>' then add(char)
    else if char == ' ' || char == '\t' then endWord(state)
    else if std.member('&|', char) && at(index + 1) == char then endCommand(state, char + char) { skips: true }
    else if std.member('&|;()\n', char) then endCommand(state, char)
    else add(char);
  // Each state is copied, so that a long script builds no chain of objects.
  local advance(state, index) = local next = step(state, index); std.parseJson(std.manifestJsonMinified(next));
  local start = { text: '', value: '', open: '', skips: false, words: [], commands: [] };
  endCommand(std.foldl(advance, std.range(0, std.length(chars) - 1), start), '').commands
