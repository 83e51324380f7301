/**
 * Reconciles the API Priority and Fairness objects. Creates the defaults, updates them to this release's
 * specs unless a user has opted out, and sets each FlowSchema's `Dangling` condition.
 *
 * Source: k8s.io/kubernetes/pkg/registry/flowcontrol/ensurer;
 * k8s.io/apiserver/pkg/util/flowcontrol/apf_controller.go.
 */
import {
  autoUpdateAnnotation,
  flowSchemaObjects,
  mandatoryNames,
  priorityLevelObjects,
} from '../../lib/api/flowcontrol/bootstrap-objects.ts'
import { flowSchemas } from '../../lib/api/flowcontrol/flow-schema.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { findCondition, setCondition } from '../../lib/api/meta/conditions.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { Named, Persisted } from '../../lib/api/persisted.ts'
import type { FlowSchema, FlowSchemaCondition } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { DeadlineExceeded, formatTime, livenessClock, sleep, withDeadline } from '../../lib/platform/clock.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import type { Parts } from '../parts.ts'
import { levelKind, schemaKind } from '../pipeline/fairness/stored-flows.ts'
import { updateObject } from '../registry/update.ts'
import { kindPrefix, type StoredKind } from '../storage/keys.ts'
import { ensureObject } from './writer.ts'
import { ownScope } from '../registry/scope.ts'

/** The resync interval when nothing changes. */
const resyncMs = 60_000
const loadWaitMs = 10_000
const retryMs = 1_000

/** Reconciles until the signal aborts. */
export async function reconcileFlowObjects(parts: Parts, signal: AbortSignal): Promise<void> {
  const { clock, log } = parts.platform
  while (!signal.aborted) {
    try {
      await ensureUntilChange(parts, signal)
    } catch (error) {
      if (signal.aborted) return
      log.info('failed to reconcile flow control objects, retrying', { error: messageOf(error) })
      await sleep(clock, retryMs, signal)
    }
  }
}

/** Starts the watches before reconciling, so that no change is missed. */
async function ensureUntilChange(parts: Parts, signal: AbortSignal): Promise<void> {
  const kinds = [schemaKind, levelKind]
  for (const kind of kinds) await parts.cachers.for(kind).waitFor(0, loadWaitMs, signal)
  const watchers = kinds.map((kind) =>
    parts.cachers.for(kind).watch({
      prefix: kindPrefix(kind),
      matches: () => true,
      withInitial: false,
      withInitialEnd: false,
      afterRevision: undefined,
      wantsBookmarks: false,
    }),
  )
  try {
    await ensureFlowObjects(parts)
    await withDeadline(
      {
        clock: livenessClock(parts.platform.clock),
        timeoutMs: resyncMs,
        attempted: 'wait for a change',
        parent: signal,
      },
      (limited) => untilAborted(Promise.race(watchers.map((watcher) => watcher.read(1))), limited),
    )
  } catch (error) {
    if (!(error instanceof DeadlineExceeded)) throw error
  } finally {
    for (const watcher of watchers) watcher.close('cancelled')
  }
}

const removedIn134 = new Set<string | undefined>(['endpoint-controller', 'workload-leader-election'])

/** Reconciles once, writing only what differs. @throws StoreError, ApiError */
export async function ensureFlowObjects(parts: Parts): Promise<void> {
  await ensureSpecs(
    parts,
    levelKind,
    priorityLevelObjects.map((level) => ({ ...level })),
  )
  await ensureSpecs(
    parts,
    schemaKind,
    flowSchemaObjects
      .filter(({ metadata }) => parts.features.minor < 34 || !removedIn134.has(metadata.name))
      .map((schema) => ({ ...schema })),
  )
  const [levels, schemas] = await Promise.all([listOf(parts, levelKind), listOf(parts, flowSchemas)])
  const names = new Set(levels.map(({ metadata }) => metadata.name))
  const nowText = formatTime(parts.platform.clock.wallMs())
  await Promise.all(
    schemas.map(async (object) => {
      const wanted = withDangling(object, names, nowText)
      if (wanted !== object) await setStatus(parts, object.metadata.name, wanted)
    }),
  )
}

async function ensureSpecs(parts: Parts, kind: Kind, objects: readonly Named<KubeObject>[]): Promise<void> {
  const present = new Map((await listOf(parts, kind)).map((object) => [object.metadata.name, object]))
  const pending = objects.filter((object) => {
    const found = present.get(object.metadata.name)
    return !found || withSpec(kind, found, object) !== found
  })
  await Promise.all(
    pending.map((object) => ensureObject(parts, kind, object, (current) => withSpec(kind, current, object))),
  )
}

/** Applies the default spec. Returns `current` itself if it is up to date or has opted out of auto-update. */
export function withSpec(
  kind: Pick<Kind, 'setDefaults'>,
  current: KubeObject,
  wanted: Named<KubeObject>,
): KubeObject {
  const isMandatory = mandatoryNames.has(wanted.metadata.name)
  if (!isMandatory && current.metadata.annotations?.[autoUpdateAnnotation] !== 'true') return current
  // Users may change the shares of the `exempt` level.
  if (wanted.kind === 'PriorityLevelConfiguration' && wanted.metadata.name === 'exempt') return current
  const next = kind.setDefaults({ ...current, spec: wanted['spec'] })
  return JSON.stringify(next['spec']) === JSON.stringify(current['spec']) ? current : next
}

/** Sets the `Dangling` condition. Returns the same object if it is already correct. */
export function withDangling(
  schema: FlowSchema,
  levels: ReadonlySet<string | undefined>,
  nowText: string,
): FlowSchema {
  const name = schema.spec?.priorityLevelConfiguration.name ?? ''
  const exists = levels.has(name)
  const conditions = trusted<readonly (FlowSchemaCondition & { type: string; status: string })[]>(
    schema.status?.conditions ?? [],
  )
  const condition = {
    type: 'Dangling',
    status: exists ? 'False' : 'True',
    reason: exists ? 'Found' : 'NotFound',
    message: `This FlowSchema references the PriorityLevelConfiguration object named ${JSON.stringify(name)} ${
      exists ? 'and it exists' : 'but there is no such object'
    }`,
  }
  const present = findCondition(conditions, condition.type)
  if (present?.status === condition.status && present.message === condition.message) return schema
  return { ...schema, status: { ...schema.status, conditions: setCondition(conditions, condition, nowText) } }
}

async function setStatus(parts: Parts, name: string, wanted: FlowSchema): Promise<void> {
  const scope = ownScope(schemaKind, { subresource: 'status' })
  try {
    await updateObject(parts.registry, scope, name, {
      apply: (current) => ({ ...current, status: wanted.status }),
    })
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}

async function listOf<T>(parts: Parts, kind: StoredKind<T>): Promise<readonly (Persisted<T> & KubeObject)[]> {
  const { objects } = await parts.storage.list({ prefix: kindPrefix(kind) })
  return objects.map((stored) => stored.objectOf(kind))
}
