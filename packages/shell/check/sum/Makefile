LDLIBS = $(shell pkg-config --libs 'zlib >= 1.2' || echo missing)
CPPFLAGS = -DDATA='"$(PREFIX)/share/sum/text"'

sum: sum.o

install: sum
	install -s sum $(PREFIX)/bin
	ln -s $(PREFIX)/bin/sum $(PREFIX)/bin/crc
	ln -s /out/bin/sum /out/bin/again
	install -d $(PREFIX)/share/sum
	printf abc >$(PREFIX)/share/sum/text
