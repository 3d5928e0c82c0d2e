# Does the work of mksvgfonts.pl, so that Graphviz needs no Perl: adds the family, weight and style for SVG.
NR == FNR {
  if (/^\[/) name = substr($1, 2, length($1) - 2)
  if ($1 == "features") features[name] = $0
  next
}
split($0, parts, "\"") > 1 {
  it = features[parts[2]]
  family = it ~ /roman/ ? "serif" : it ~ /sans-serif/ ? "sans-Serif" : it ~ /typewriter/ ? "monospace" : "fantasy"
  sub(/},$/, ", \"" family "\", " (it ~ /bold/ ? "\"bold\"" : 0) ", " (it ~ /italic/ ? "\"italic\"" : 0) "},")
  print
}
