/**
 * The default FlowSchemas and PriorityLevelConfigurations. `exempt` and `catch-all` are mandatory: flow
 * control uses them even if they have been deleted.
 */
import { flowSchemaSpecs, priorityLevelSpecs } from '../generated/flow-control.ts'
import type { Named } from '../persisted.ts'
import type { FlowSchema, PriorityLevelConfiguration } from '../types.ts'

const apiVersion = 'flowcontrol.apiserver.k8s.io/v1'
/** If `true`, the apiserver resets the spec to the default on startup. */
export const autoUpdateAnnotation = 'apf.kubernetes.io/autoupdate-spec'
const annotations = { [autoUpdateAnnotation]: 'true' }

/** The apiserver always keeps these objects at their default spec. */
export const mandatoryNames: ReadonlySet<string> = new Set(['exempt', 'catch-all'])

/** The mandatory ones come first. */
export const priorityLevelObjects: readonly Named<PriorityLevelConfiguration>[] = Object.entries(
  priorityLevelSpecs,
).map(([name, spec]) => ({
  apiVersion,
  kind: 'PriorityLevelConfiguration',
  metadata: { name, annotations },
  spec,
}))

/** The mandatory ones come first. */
export const flowSchemaObjects: readonly Named<FlowSchema>[] = Object.entries(flowSchemaSpecs).map(
  ([name, spec]) => ({ apiVersion, kind: 'FlowSchema', metadata: { name, annotations }, spec }),
)
