package sum

const bias = 2

// Biased returns a + b + bias.
func Biased(a, b int64) int64
