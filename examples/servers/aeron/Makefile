# The jars, and a Java runtime that goes with them to the nodes. Needs JDK 25 and Maven.
all: target/1.51.0/server.jar target/1.47.4/server.jar target/java

target/%/server.jar: pom.xml $(wildcard src/main/java/*.java)
	rm -rf $(@D)
	mvn -q -B package -Daeron=$*

target/java:
	rm -rf $@.new
	jlink --add-modules java.se,jdk.unsupported --strip-debug --no-header-files --no-man-pages --compress=zip-6 --output $@.new
	$@.new/bin/java -Xshare:dump >/dev/null  # it starts in half the time
	mv $@.new $@
