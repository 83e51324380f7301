import t from 'tap'
import { templatePatch } from './template-patch.ts'

t.test('a template is serialized byte for byte as in Go', (t) => {
  const patch = templatePatch(
    {
      metadata: { labels: { b: '1', a: '2' }, annotations: {} },
      spec: {
        dnsPolicy: 'ClusterFirst',
        containers: [{ name: 'c', image: 'busybox', command: [], securityContext: {} }],
        volumes: [
          { name: 'v', emptyDir: {} },
          { name: 'w', ephemeral: { volumeClaimTemplate: { spec: { accessModes: ['ReadWriteOnce'] } } } },
        ],
      },
    },
    33,
  )
  const claim =
    '{"metadata":{"creationTimestamp":null},"spec":{"accessModes":["ReadWriteOnce"],"resources":{}}}'
  t.equal(
    JSON.stringify(patch),
    '{"spec":{"template":{"$patch":"replace","metadata":{"creationTimestamp":null,"labels":{"a":"2","b":"1"}},' +
      '"spec":{"containers":[{"image":"busybox","name":"c","resources":{},"securityContext":{}}],' +
      `"dnsPolicy":"ClusterFirst","volumes":[{"emptyDir":{},"name":"v"},{"ephemeral":{"volumeClaimTemplate":${claim}},"name":"w"}]}}}}`,
  )
  t.end()
})
