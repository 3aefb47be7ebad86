# The jars, and a Java runtime that goes with them to the nodes. Needs JDK 25 and Maven.
all: target/lib target/java

target/lib: pom.xml
	rm -rf $@ $@.new
	mvn -q -B dependency:copy-dependencies -DoutputDirectory=$@.new
	mv $@.new $@

target/java:
	rm -rf $@.new
	jlink --add-modules java.se,jdk.management,jdk.net,jdk.unsupported --strip-debug --no-header-files --no-man-pages --output $@.new
	$@.new/bin/java -Xshare:dump >/dev/null  # it starts in half the time
	mv $@.new $@
