# The jars, and a Java runtime that goes with them to the nodes. Needs JDK 25 and Maven.
all: target/classes/Store.class target/java

target/lib: pom.xml
	rm -rf $@ $@.new
	mvn -q -B dependency:copy-dependencies -DoutputDirectory=$@.new
	mv $@.new $@

target/java:
	rm -rf $@.new
	jlink --add-modules java.se,jdk.management,jdk.net,jdk.unsupported --strip-debug --no-header-files --no-man-pages --output $@.new
	$@.new/bin/java -Xshare:dump >/dev/null  # it starts in half the time
	mv $@.new $@

target/classes/Store.class: Store.java Client.java target/lib
	javac -proc:none -cp 'target/lib/*' -d target/classes Store.java Client.java
	mkdir -p target/classes/META-INF/services
	echo 'Store$$Bind' > target/classes/META-INF/services/com.alipay.sofa.jraft.rpc.RaftRpcFactory
