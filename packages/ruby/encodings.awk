# Lists the encodings and the converters that the files in enc/ define. Ruby's own build needs another Ruby for this.
FNR == 1 { base = ""; foreign = 0 }
/^#ifndef RUBY/ { foreign = 1 }
/^#endif/ { foreign = 0 }
foreign { next }

/^OnigEncodingDefine/ { expected = "encoding" }
/^static const rb_transcoder/ { expected = "converter" }
expected && split($0, quoted, "\"") > 2 {
  if (expected == "converter") {
    library = FILENAME
    gsub(/.*\/|\.c$/, "", library)
    printf "rb_declare_transcoder(\"%s\", \"%s\", \"%s\");\n", quoted[2], quoted[4], library > "/out/transdb.h"
  } else {
    if (base) relations = relations sprintf("ENC_SET_BASE(\"%s\", \"%s\");\n", quoted[2], base)
    else base = quoted[2]
    if (base !~ /^(ASCII-8BIT|UTF-8|US-ASCII)$/) define(quoted[2])
  }
  expected = ""
}
/^[ \t]*rb_enc_register\( *"/ { split($0, quoted, "\""); define(quoted[2]) }
/^ENC_(REPLICATE|ALIAS|DUMMY[A-Z_]*)\( *"/ { relations = relations substr($0, 1, index($0, ")")) ";\n" }

function define(name) { printf "ENC_DEFINE(\"%s\");\n", name > "/out/encdb.h" }
BEGIN { define("ASCII-8BIT"); define("UTF-8"); define("US-ASCII") }
END { printf "%s", relations > "/out/encdb.h" }
