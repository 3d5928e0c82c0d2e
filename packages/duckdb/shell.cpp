// A command line for DuckDB. The options are a subset of those of DuckDB's own shell.
#include <unistd.h>

#include <fstream>
#include <iostream>
#include <sstream>

#include "duckdb.hpp"
#include "duckdb/common/box_renderer.hpp"
#include "duckdb/common/vector_operations/vector_operations.hpp"
#include "duckdb/parser/parser.hpp"

using namespace duckdb;

namespace {

const char USAGE[] = R"(Usage: duckdb [OPTION]... [DATABASE [SQL]...]

Runs SQL on DATABASE, or on a temporary database. Without SQL, -c or -f, reads standard input.
Stops at the first error, unless the input is a terminal.

  -c SQL      run SQL
  -f FILE     run the statements in FILE
  -csv        print all rows as CSV, instead of a table of at most 40 rows
  -json       print all rows as an array of JSON objects
  -noheader   omit the first line of CSV
  -readonly   open the database for reading only
  -version    print the version
  -help       print this text

This program is not DuckDB's own shell, and has no dot commands. Use SHOW TABLES, DESCRIBE and COPY.
)";

enum class Format { TABLE, CSV, JSON };
Format format = Format::TABLE;
bool header = true;

string QuoteCsv(const string &text) {
  // An empty field stands for NULL, as in COPY.
  if (!text.empty() && text.find_first_of(",\"\r\n") == string::npos) return text;
  return '"' + StringUtil::Replace(text, "\"", "\"\"") + '"';
}

string QuoteJson(const string &text) {
  string quoted = "\"";
  for (unsigned char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    if (c < ' ') quoted += StringUtil::Format("\\u%04x", int(c));
    else quoted += c;
  }
  return quoted + '"';
}

string Field(const Value &value, const LogicalType &type) {
  if (value.IsNull()) return format == Format::CSV ? "" : "null";
  auto &text = StringValue::Get(value);
  if (format == Format::CSV) return QuoteCsv(text);
  // JSON has no numbers for `inf` and `nan`.
  bool number = type.IsNumeric() && StringUtil::CharacterIsDigit(text.back());
  bool bare = number || type.IsNested() || type.IsJSONType() || type == LogicalType::BOOLEAN;
  return bare ? text : QuoteJson(text);
}

void PrintRows(ClientContext &context, QueryResult &result) {
  bool json = format == Format::JSON;
  auto columns = result.ColumnCount();
  if (json) std::cout << '[';
  else if (header) std::cout << StringUtil::Join(result.names, columns, ",", QuoteCsv) << '\n';
  idx_t printed = 0;
  while (auto chunk = result.Fetch()) {
    vector<Vector> texts;
    for (auto &column : chunk->data) {
      texts.emplace_back(json && column.GetType().IsNested() ? LogicalType::JSON() : LogicalType(LogicalType::VARCHAR));
      VectorOperations::Cast(context, column, texts.back(), chunk->size());
    }
    for (idx_t row = 0; row < chunk->size(); row++) {
      string line = !json ? "" : printed++ ? ",\n{" : "{";
      for (idx_t i = 0; i < columns; i++) {
        if (i) line += ',';
        if (json) line += QuoteJson(result.names[i]) + ':';
        line += Field(texts[i].GetValue(row), result.types[i]);
      }
      std::cout << line << (json ? '}' : '\n');
    }
  }
  if (result.HasError()) result.ThrowError();
  if (json) std::cout << "]\n";
}

void Print(ClientContext &context, QueryResult &result) {
  if (result.HasError()) result.ThrowError();
  if (result.properties.return_type != StatementReturnType::QUERY_RESULT) return;
  if (result.statement_type == StatementType::EXPLAIN_STATEMENT) {
    for (auto &row : result) std::cout << row.GetValue<string>(1);
  } else if (format == Format::TABLE) {
    BoxRendererConfig config;
    config.max_rows = 40;
    auto &rows = result.Cast<MaterializedQueryResult>().Collection();
    std::cout << BoxRenderer(config).ToString(context, result.names, rows);
  } else {
    PrintRows(context, result);
  }
}

bool Execute(Connection &connection, const string &sql) {
  try {
    for (auto &statement : connection.ExtractStatements(sql)) {
      // The widths of a table depend on its last rows. The other formats need not keep rows in memory.
      auto query = connection.PendingQuery(std::move(statement), format != Format::TABLE);
      if (query->HasError()) query->ThrowError();
      Print(*connection.context, *query->Execute());
    }
    if (!std::cout.flush()) throw IOException("cannot write to standard output");
    return true;
  } catch (std::exception &error) {
    std::cerr << ErrorData(error).Message() << '\n';
    return false;
  }
}

// Executes each statement as soon as it is complete. Returns false if a script fails.
bool Run(Connection &connection, std::istream &input, bool terminal) {
  string pending, line;
  for (;;) {
    if (terminal) std::cerr << (pending.empty() ? "D " : "  ");
    if (!std::getline(input, line)) return Execute(connection, pending);
    pending += line + '\n';
    idx_t done = 0;
    if (line.find(';') != string::npos) {
      for (auto &token : Parser::Tokenize(pending)) {
        if (pending[token.start] != ';') continue;
        if (!Execute(connection, pending.substr(done, token.start + 1 - done)) && !terminal) return false;
        done = token.start + 1;
      }
    }
    pending.erase(0, pending.find_first_not_of(" \t\r\n", done));
  }
}

int Main(const vector<string> &args) {
  DBConfig config;
  vector<string> paths;
  vector<unique_ptr<std::istream>> scripts;
  for (idx_t i = 0; i < args.size(); i++) {
    auto arg = StringUtil::StartsWith(args[i], "--") ? args[i].substr(1) : args[i];
    if ((arg == "-c" || arg == "-f") && ++i == args.size()) throw InvalidInputException("`%s` needs a value", arg);
    if (arg == "-help" || arg == "-h") return !(std::cout << USAGE);
    if (arg == "-version") return !(std::cout << DuckDB::LibraryVersion() << ' ' << DuckDB::SourceID() << '\n');
    if (arg == "-csv") format = Format::CSV;
    else if (arg == "-json") format = Format::JSON;
    else if (arg == "-noheader") header = false;
    else if (arg == "-readonly") config.options.access_mode = AccessMode::READ_ONLY;
    else if (arg == "-c") scripts.push_back(make_uniq<std::istringstream>(args[i]));
    else if (arg == "-f") scripts.push_back(make_uniq<std::ifstream>(args[i]));
    else if (arg[0] == '-') throw InvalidInputException("unknown option `%s`; run `duckdb -help`", args[i]);
    else if (paths.empty()) paths.push_back(arg);
    else scripts.push_back(make_uniq<std::istringstream>(arg));
    if (arg == "-f" && !*scripts.back()) throw IOException("cannot open `%s`: %s", args[i], strerror(errno));
  }
  DuckDB database(paths.empty() ? ":memory:" : paths[0], &config);
  Connection connection(database);
  if (scripts.empty()) return !Run(connection, std::cin, isatty(STDIN_FILENO));
  for (auto &script : scripts) {
    if (!Run(connection, *script, false)) return 1;
  }
  return 0;
}

}  // namespace

int main(int argc, char **argv) {
  try {
    return Main(vector<string>(argv + 1, argv + argc));
  } catch (std::exception &error) {
    std::cerr << ErrorData(error).Message() << '\n';
    return 1;
  }
}
