package old

// SharesLoopVariable returns true if this module is compiled as Go 1.21 or earlier.
func SharesLoopVariable() bool {
	var seen []*int
	for i := 0; i < 2; i++ {
		seen = append(seen, &i)
	}
	return seen[0] == seen[1]
}
