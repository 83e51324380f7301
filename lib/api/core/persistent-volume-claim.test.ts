import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { PersistentVolumeClaim, PersistentVolumeClaimSpec } from '../types.ts'
import { persistentVolumeClaims } from './persistent-volume-claim.ts'

function claimOf(
  storage: string,
  phase: string,
  spec: PersistentVolumeClaimSpec = {},
): PersistentVolumeClaim {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'c' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage } }, ...spec },
    status: { phase, ...(phase === 'Bound' ? { capacity: { storage: '5Gi' } } : {}) },
  }
}

const problems = (previous: PersistentVolumeClaim, next: PersistentVolumeClaim) =>
  persistentVolumeClaims.validateUpdate(next, previous, defaultFeatures).map(({ field }) => field)

t.test('a bound claim can be expanded, and the request can be lowered while it exceeds the capacity', (t) => {
  t.same(problems(claimOf('5Gi', 'Bound'), claimOf('9Gi', 'Bound')), [])
  t.same(problems(claimOf('9Gi', 'Bound'), claimOf('6Gi', 'Bound')), [])
  t.same(problems(claimOf('9Gi', 'Bound'), claimOf('5Gi', 'Bound')), ['spec.resources.requests.storage'])
  t.end()
})

t.test('an unbound claim cannot be resized, and its volume and class can be set only once', (t) => {
  const unbound = claimOf('5Gi', 'Pending')
  t.same(problems(unbound, claimOf('9Gi', 'Pending')), ['spec'])
  const filled = claimOf('5Gi', 'Pending', { volumeName: 'v', storageClassName: 's' })
  t.same(problems(unbound, filled), [])
  t.same(problems(filled, claimOf('5Gi', 'Pending', { volumeName: 'w', storageClassName: 's' })), ['spec'])
  t.same(problems(filled, claimOf('5Gi', 'Pending', { volumeName: 'v', storageClassName: 't' })), ['spec'])
  t.end()
})
