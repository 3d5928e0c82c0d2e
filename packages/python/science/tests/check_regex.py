import pickle

import regex

pattern = regex.compile(r"(?:(?<word>\p{Letter}+) ?)+")
match = pickle.loads(pickle.dumps(pattern)).fullmatch("Ebbe und Flüt")
assert pattern.groupindex == {"word": 1}
assert match.capturesdict() == {"word": ["Ebbe", "und", "Flüt"]}
assert match.allcaptures()[1][1] == "und" and match.allspans()[1][1] == (5, 8)
assert regex.search("(?:harbour){e<=1}", "the harbor").fuzzy_counts == (0, 0, 1)
assert regex.findall(r"\((?:[^()]|(?R))*\)", "(a(b)) (c)") == ["(a(b))", "(c)"]
assert regex.sub("(?fi)strasse", "road", "Straße") == "road"
