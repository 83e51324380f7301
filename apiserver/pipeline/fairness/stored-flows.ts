/** Reads flow control's configuration from the watch caches. */
import { flowSchemaObjects, priorityLevelObjects } from '../../../lib/api/flowcontrol/bootstrap-objects.ts'
import { flowSchemas } from '../../../lib/api/flowcontrol/flow-schema.ts'
import { priorityLevelConfigurations } from '../../../lib/api/flowcontrol/priority-level-configuration.ts'
import { anyKind } from '../../../lib/api/meta/kind-definition.ts'
import type { CacherSet } from '../../cacher/cacher-set.ts'
import { type FlowConfig, flowConfigOf } from './flow-config.ts'

export const schemaKind = anyKind(flowSchemas)
export const levelKind = anyKind(priorityLevelConfigurations)

/**
 * Returns a getter whose result is the same object until the configuration changes. It gives the defaults
 * before the first load, and the previous configuration during a reload.
 */
export function followFlowConfig(cachers: CacherSet, seats: number): () => FlowConfig {
  const caches = { schemas: cachers.for(schemaKind), levels: cachers.for(levelKind) }
  let config = flowConfigOf(seats, { schemas: flowSchemaObjects, levels: priorityLevelObjects })
  let known: string | undefined
  return () => {
    const { schemas, levels } = caches
    const version = `${schemas.changes} ${levels.changes}`
    if (!schemas.isReady || !levels.isReady || version === known) return config
    known = version
    config = flowConfigOf(seats, {
      schemas: cachers.objectsOf(flowSchemas),
      levels: cachers.objectsOf(priorityLevelConfigurations),
    })
    return config
  }
}
