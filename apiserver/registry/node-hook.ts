/** Drops a new `status.config` of a Node. Kubernetes 1.24 removed dynamic kubelet configuration. */
import { valueAt, withValueAt } from '../../api/meta/json.ts'
import type { ResourceHook } from './hooks.ts'

const config = ['status', 'config']

export const nodeHook: ResourceHook = {
  shapeStatus: (next, previous) =>
    valueAt(next, config) && !valueAt(previous, config) ? withValueAt(next, config, undefined) : next,
}
