# The driver, with Debian's library unpacked beside it: nothing is installed.
LIBRARY = library
DRIVER = driver
FOUND = $(LIBRARY)/usr/lib/$(shell $(CC) -print-multiarch)

$(DRIVER): driver.c map.h message.h protocol.h $(LIBRARY)
	$(CC) -std=gnu23 -O2 -Wall -Wextra -I$(LIBRARY)/usr/include -o $@ driver.c -L$(FOUND) -lraft -Wl,-rpath,$(abspath $(FOUND))

$(LIBRARY):
	mkdir -p $@.new && cd $@.new && apt-get download libraft-dev libraft2
	for package in $@.new/*.deb; do dpkg -x $$package $@.new; done
	mv $@.new $@
