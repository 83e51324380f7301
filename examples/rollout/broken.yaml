# yaml-language-server: $schema=../../docs/reference/test-app.schema.json
install: {manifests: web.yaml}
client: {http: 'http://web:8080'}
