ftp: {enabled: true, tls: "off", service: {type: ClusterIP}}
antiAffinity: none
uid: platform
