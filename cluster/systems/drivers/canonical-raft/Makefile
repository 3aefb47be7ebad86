# The driver, with Debian's library unpacked beside it: nothing is installed.
LIBRARY = library
DRIVER = driver
FOUND = $(LIBRARY)/usr/lib/$(shell $(CC) -print-multiarch)

$(DRIVER): driver.c map.h message.h protocol.h $(LIBRARY)
	$(CC) -O2 -Wall -Wextra -I$(LIBRARY)/usr/include -o $@ driver.c -L$(FOUND) -lraft -Wl,-rpath,$(abspath $(FOUND))

$(LIBRARY):
	mkdir -p $@.new && cd $@.new && apt-get download libraft-dev libraft2
	for package in $@.new/*.deb; do dpkg -x $$package $@.new; done
	mv $@.new $@

# With a checkout of the library instead, without its own disks and networks: make from-source SOURCE=../raft RELEASE=0.18.1
FLAGS = -O2
from-source:
	$(CC) $(FLAGS) -w -fno-strict-aliasing -D_GNU_SOURCE -DRELEASE='"$(RELEASE)"' -I$(SOURCE)/include -o $(DRIVER) driver.c \
		$(filter-out $(SOURCE)/src/uv% %/fixture.c %/syscall.c %/compress.c,$(wildcard $(SOURCE)/src/*.c))
