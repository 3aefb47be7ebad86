FROM debian:bookworm-slim
COPY java /opt/java
COPY lib /opt/zookeeper/lib
COPY docker-entrypoint.sh /
RUN useradd --system zookeeper && install -d -o zookeeper /conf /data /datalog
ENV PATH=/opt/java/bin:$PATH CLASSPATH=/opt/zookeeper/lib/*
VOLUME ["/data", "/datalog"]
EXPOSE 2181 2888 3888
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["java", "org.apache.zookeeper.server.quorum.QuorumPeerMain", "/conf/zoo.cfg"]
