import t from 'tap'
import { checkDamagedInput } from '../../platform/testing/damage.ts'
import { decode, encode, apiMediaTypes } from './codec.ts'
import { Int64, int64Max } from './int64.ts'
import { ApiError } from './status.ts'

const pod = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: {
    name: 'a',
    creationTimestamp: '2025-01-01T00:00:00Z',
    managedFields: [{ fieldsV1: { 'f:spec': {} } }],
  },
  spec: {
    activeDeadlineSeconds: new Int64(int64Max),
    securityContext: { supplementalGroups: [1, 2] },
    containers: [
      {
        name: 'c',
        args: ['a\nb'],
        resources: { limits: { cpu: '1500m' } },
        livenessProbe: { tcpSocket: { port: 80 } },
      },
    ],
  },
}

for (const mediaType of apiMediaTypes) {
  void t.test(
    `a corrupted ${mediaType} body either fails with 400 or yields a servable object`,
    async (t) => {
      const refused = await checkDamagedInput({
        samples: [encode(pod, mediaType)],
        parse: (bytes) =>
          encode(
            decode(bytes, mediaType, { group: '', version: 'v1', kind: 'Pod' }, 'Warn').object,
            mediaType,
          ),
        isRefusal: (error) => error instanceof ApiError && error.code === 400,
        runs: 500,
      })
      t.ok(refused > 100, `${refused} refused`)
    },
  )
}
