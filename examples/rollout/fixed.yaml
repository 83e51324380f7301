# yaml-language-server: $schema=../../docs/reference/test-app.schema.json
install: {manifests: web-fixed.yaml}
client: {http: 'http://web:8080'}
