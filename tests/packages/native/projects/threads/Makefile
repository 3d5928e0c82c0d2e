threads: main.o
	$(CC) -pthread -o $@ main.o
