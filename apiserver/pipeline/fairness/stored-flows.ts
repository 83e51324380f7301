/** Flow control's objects, as the watch caches have them. */
import { flowSchemaObjects, priorityLevelObjects } from '../../../api/flowcontrol/bootstrap-objects.ts'
import { flowSchemas } from '../../../api/flowcontrol/flow-schema.ts'
import { priorityLevelConfigurations } from '../../../api/flowcontrol/priority-level-configuration.ts'
import type { Kind, KubeObject } from '../../../api/kind.ts'
import { trusted } from '../../../api/meta/json.ts'
import { anyKind } from '../../../api/meta/kind-definition.ts'
import type { CacherSet } from '../../cacher/cacher-set.ts'
import { kindPrefix } from '../../storage/keys.ts'
import { type FlowConfig, flowConfigOf } from './flow-config.ts'

export const schemaKind = anyKind(flowSchemas)
export const levelKind = anyKind(priorityLevelConfigurations)

/**
 * What holds now: the same object while nothing has changed. Until the caches are loaded, the objects of a
 * fresh cluster; while they load anew, what held before.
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
      schemas: trusted(objectsOf(cachers, schemaKind)),
      levels: trusted(objectsOf(cachers, levelKind)),
    })
    return config
  }
}

/** All objects of a kind, as its cache has them. */
export function objectsOf(cachers: CacherSet, kind: Kind): readonly KubeObject[] {
  return cachers
    .for(kind)
    .list(kindPrefix(kind))
    .map((stored) => stored.object())
}
