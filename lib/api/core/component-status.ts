/** ComponentStatus (v1): the health of control plane components. Deprecated and read-only. */
import type { TableColumn } from '../kind.ts'
import { column, nameColumn } from '../meta/columns.ts'
import { findCondition } from '../meta/conditions.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ComponentStatus } from '../types.ts'

function statusText({ conditions }: ComponentStatus): string {
  const status = findCondition(conditions, 'Healthy')?.status
  return status === 'True' ? 'Healthy' : status === 'False' ? 'Unhealthy' : 'Unknown'
}

const columns: readonly TableColumn<ComponentStatus>[] = [
  nameColumn(),
  column('Status', 'Healthy, Unhealthy or Unknown.', statusText),
  column(
    'Message',
    'Message from the health check.',
    ({ conditions }) => findCondition(conditions, 'Healthy')?.message ?? '',
  ),
  column(
    'Error',
    'Error from the health check.',
    ({ conditions }) => findCondition(conditions, 'Healthy')?.error ?? '',
  ),
]

export const componentStatuses = defineKind<ComponentStatus>({
  group: '',
  version: 'v1',
  kind: 'ComponentStatus',
  resource: 'componentstatuses',
  namespaced: false,
  definition: 'io.k8s.api.core.v1.ComponentStatus',
  deprecation: 'v1 ComponentStatus is deprecated in v1.19+',
  shortNames: ['cs'],
  verbs: ['get', 'list'],
  columns,
})
