import t from 'tap'
import { schemasOf } from './schemas.ts'

void t.test('enumerated fields and list items name their values', async (t) => {
  const schemas = schemasOf(['io.k8s.api.core.v1.Pod'], { refPrefix: '', version: 3 })
  t.has(schemas['io.k8s.api.core.v1.Container'], {
    properties: { imagePullPolicy: { enum: ['Always', 'IfNotPresent', 'Never'] } },
  })
  t.has(schemas['io.k8s.api.core.v1.PersistentVolumeClaimSpec'], {
    properties: {
      accessModes: {
        items: { enum: ['ReadOnlyMany', 'ReadWriteMany', 'ReadWriteOnce', 'ReadWriteOncePod'] },
      },
    },
  })
})
