module example.org/child

go 1.24
