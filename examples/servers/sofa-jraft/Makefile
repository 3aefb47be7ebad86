# The jars, and a Java runtime that goes with them to the nodes. Needs JDK 25 and Maven.
all: target/jars/server.jar target/java

target/jars/server.jar: pom.xml $(wildcard src/main/java/*.java)
	mvn -q -B package

target/java:
	rm -rf $@.new
	jlink --add-modules java.se,jdk.unsupported --strip-debug --no-header-files --no-man-pages --compress=zip-6 --output $@.new
	$@.new/bin/java -Xshare:dump >/dev/null  # it starts in half the time
	mv $@.new $@
