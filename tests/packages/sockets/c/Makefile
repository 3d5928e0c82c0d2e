all: probe streams
install: ; cp probe streams $(PREFIX)/bin
