.set SEVEN, 7
