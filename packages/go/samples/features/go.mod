module example.org/features

go 1.22

require example.org/old v1.0.0

replace example.org/old => ./old
