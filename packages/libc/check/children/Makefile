children: children.c
check: children
	./children
