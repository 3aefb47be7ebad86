FROM debian:bookworm-slim
COPY mongodb /opt/mongodb
COPY pymongo /usr/lib/python3/dist-packages
RUN useradd --system mongodb && install -d -o mongodb /data/db
ENV PATH=/opt/mongodb/bin:$PATH
USER mongodb
VOLUME /data/db
EXPOSE 27017
CMD ["mongod"]
