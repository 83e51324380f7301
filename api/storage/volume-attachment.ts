/** VolumeAttachment (storage.k8s.io/v1): a request to attach a volume to a node. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { driverNameProblems } from '../core/storage-source-validation.ts'
import { allMetadata, type Column } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkText, collect, type Problems, requireText } from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { VolumeAttachment } from '../types.ts'

function validate({ spec }: VolumeAttachment): Problems {
  const { persistentVolumeName, inlineVolumeSpec } = spec?.source ?? {}
  return collect(
    driverNameProblems('spec.attacher', spec?.attacher),
    requireText('spec.nodeName', spec?.nodeName, dns1123SubdomainProblems),
    !persistentVolumeName === !inlineVolumeSpec &&
      required('spec.source', 'must specify exactly one of inlineVolumeSpec and persistentVolumeName'),
    checkText('spec.source.persistentVolumeName', persistentVolumeName, dns1123SubdomainProblems),
  )
}

const columns: readonly Column<VolumeAttachment>[] = [
  nameColumn(),
  column('Attacher', 'The driver that attaches the volume.', ({ spec }) => spec?.attacher ?? ''),
  column('PV', 'Name of the PersistentVolume.', ({ spec }) => spec?.source?.persistentVolumeName ?? ''),
  column('Node', 'Name of the node.', ({ spec }) => spec?.nodeName ?? ''),
  column('Attached', 'Whether the volume is attached.', ({ status }) => status?.attached ?? false, {
    type: 'boolean',
  }),
  ageColumn(),
]

export const volumeAttachments = defineKind<VolumeAttachment>({
  group: 'storage.k8s.io',
  version: 'v1',
  kind: 'VolumeAttachment',
  resource: 'volumeattachments',
  namespaced: false,
  deletionReturnsObject: true,
  definition: 'io.k8s.api.storage.v1.VolumeAttachment',
  statusKeeps: allMetadata,
  hasStatus: true,
  zeroStatus: { attached: false },
  updatesUnconditionally: false,
  validate,
  validateUpdate: (next, previous) => immutableProblems(next.spec, previous.spec, 'spec'),
  columns,
})
