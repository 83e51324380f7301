import t from 'tap'
import { gapWarnings } from '../gaps.ts'
import type { KubeObject } from '../kind.ts'

const warned = (kind: string, spec: object) => {
  const object: KubeObject = { apiVersion: 'v1', kind, metadata: { name: 'x' }, spec }
  return gapWarnings(object).map((text) => text.slice(0, text.indexOf(':')))
}

t.test('unsupported volume types and the Recycle policy produce warnings', (t) => {
  t.same(warned('PersistentVolume', { local: { path: '/x' }, persistentVolumeReclaimPolicy: 'Delete' }), [])
  t.same(
    warned('PersistentVolume', {
      nfs: { server: 'a', path: '/' },
      persistentVolumeReclaimPolicy: 'Recycle',
      volumeMode: 'Block',
    }),
    ['spec.nfs', 'spec.persistentVolumeReclaimPolicy'],
  )
  const volumes = [
    { name: 'a', emptyDir: {} },
    { name: 'b', nfs: { server: 'a', path: '/' } },
  ]
  t.same(warned('Pod', { containers: [], volumes }), ['spec.volumes[1].nfs'])
  t.same(
    warned('PersistentVolumeClaim', { dataSourceRef: { kind: 'VolumeSnapshot' } }),
    [],
    'an external provisioner may support it',
  )
  t.end()
})
