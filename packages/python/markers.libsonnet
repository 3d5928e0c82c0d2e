// Evaluates environment markers (PEP 508) and version specifiers (PEP 440).
// Only the numbers at the start of a version count: `3.12.0rc1` equals `3.12`.

local isDigit(c) = c >= '0' && c <= '9';
local isWord(c) = isDigit(c) || c == '_' || c == '.' || c >= 'a' && c <= 'z';
local isOperator(c) = std.member('<>=!~', c);
local contains(text, part) = part == '' || std.findSubstr(part, text) != [];

// The index of the first character from `at` that does not satisfy `test`.
local skip(text, at, test) = if at < std.length(text) && test(text[at]) then skip(text, at + 1, test) else at;

local numbers(version) =
  local release = version[:skip(version, 0, function(c) isDigit(c) || c == '.')];
  [std.parseInt(part) for part in std.split(release, '.') if part != ''];
local padded(parts, length) = std.makeArray(length, function(i) if i < std.length(parts) then parts[i] else 0);

local compareVersions(left, operator, right) =
  local wanted = numbers(right);
  local length = std.length(wanted);
  local a = padded(numbers(left), 6);
  local b = padded(wanted, 6);
  local isEqual = if std.endsWith(right, '.*') then a[:length] == wanted else a == b;
  {
    '==': isEqual,
    '===': left == right,
    '!=': !isEqual,
    '<': a < b,
    '<=': a <= b,
    '>': a > b,
    '>=': a >= b,
    '~=': a >= b && a[:length - 1] == wanted[:length - 1],
  }[operator];

local evaluate(marker, environment) =
  local invalid = error 'invalid environment marker `%s`' % marker;
  // Strings keep their opening quote.
  local split(at) =
    local c = marker[at];
    local isQuote = c == "'" || c == '"';
    local end =
      if isQuote then skip(marker, at + 1, function(it) it != c)
      else if isWord(c) then skip(marker, at, isWord)
      else if isOperator(c) then skip(marker, at, isOperator)
      else at + 1;
    if at >= std.length(marker) then []
    else if c == ' ' then split(end)
    else [marker[at:end]] + split(if isQuote then end + 1 else end);
  local tokens = split(0);
  local token(at) = if at < std.length(tokens) then tokens[at] else '';

  local operand(name) =
    if name == '' then invalid
    else if name[0] == "'" || name[0] == '"' then name[1:]
    else std.get(environment, name, error 'unknown variable `%s` in the environment marker `%s`' % [name, marker]);
  local compare(left, operator, right) =
    local a = operand(left);
    local b = operand(right);
    local versions = ['python_version', 'python_full_version', 'implementation_version'];
    if operator == 'in' then contains(b, a)
    else if operator == 'not' then !contains(b, a)
    else if !std.member(['==', '===', '!=', '<', '<=', '>', '>=', '~='], operator) then invalid
    else if std.member(versions, left) || std.member(versions, right) then compareVersions(a, operator, b)
    else std.get({ '==': a == b, '!=': a != b, '<': a < b, '<=': a <= b, '>': a > b, '>=': a >= b }, operator, invalid);

  // Each parser returns a value and the index of the next token.
  local chain(word, parse, combine) = function(at)
    local first = parse(at);
    if token(first.next) != word then first
    else local rest = chain(word, parse, combine)(first.next + 1); rest { value: combine(first.value, rest.value) };
  local disjunction(at) =
    local atom(at) =
      if token(at) == '(' then
        local inner = disjunction(at + 1);
        if token(inner.next) == ')' then inner { next+: 1 } else invalid
      else
        local last = if token(at + 1) == 'not' then at + 3 else at + 2;
        { value: compare(token(at), token(at + 1), token(last)), next: last + 1 };
    chain('or', chain('and', atom, function(a, b) a && b), function(a, b) a || b)(at);
  local result = disjunction(0);
  if result.next == std.length(tokens) then result.value else invalid;

// Takes the version of CPython.
function(version) {
  local minor = std.join('.', std.split(version, '.')[:2]),
  local environment = {
    python_version: minor,
    python_full_version: version,
    implementation_version: version,
    implementation_name: 'cpython',
    platform_python_implementation: 'CPython',
    os_name: 'posix',
    sys_platform: 'wasi',
    platform_system: 'wasi',
    platform_machine: 'wasm32',
    platform_release: '0.0.0',
    platform_version: '0.0.0',
    // uv uses this variable only for extras that are declared as conflicting.
    extra: '',
  },

  holds(marker):: evaluate(marker, environment),

  // Returns `true` if the version satisfies specifiers such as `>=3.9, <4`.
  satisfies(specifiers):: std.all([
    local end = skip(it, 0, isOperator);
    compareVersions(version, it[:end], it[end:])
    for it in std.split(std.strReplace(specifiers, ' ', ''), ',')
    if it != ''
  ]),
}
