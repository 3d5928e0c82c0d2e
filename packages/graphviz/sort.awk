# Sorts lines by their bytes.
{ for (i = NR; i > 1 && lines[i - 1] > $0; i--) lines[i] = lines[i - 1]; lines[i] = $0 }
END { for (i = 1; i <= NR; i++) print lines[i] }
