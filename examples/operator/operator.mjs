// A small operator with six typical bugs, each behind a switch. Each needs a fault to appear.
//
// A Database gets a pod that initializes it, a volume claim, a Secret and a Service. The claim has no owner
// reference: a finalizer deletes it.
import { keyOf, resources, splitKey } from 'skedia'

export const bugs = {
  'partial-create': 'creates the Service only when it has just created the Secret',
  'no-retry': 'marks the Database as failed when creating the claim returns an error',
  'ignored-conflict': 'tries only once to add its finalizer',
  'generated-name': 'trusts its cache to tell whether it has already created the pod',
  'edge-triggered': 'waits to see the pod change from Running to Succeeded',
  'delete-by-name': 'deletes the claim without checking which Database it belongs to',
}

const { pods, secrets, services, persistentVolumeClaims: claims } = resources
const databases = { group: 'example.com', version: 'v1', kind: 'Database', resource: 'databases', namespaced: true }
const finalizer = 'example.com/claim'
const ignore = (code) => (error) => (error.code === code ? undefined : Promise.reject(error))

/** Returns the controller: correct, or with one of `bugs`. */
export function operator(bug) {
  if (bug !== undefined && !(bug in bugs)) throw new Error(`unknown bug; choose from ${Object.keys(bugs)}`)
  return async ({ client, informer, workQueue }) => {
    const [databaseCache, podCache] = await Promise.all([informer(databases), informer(pods)])
    const seenFinishing = new Set()
    const queue = workQueue((key) => {
      const { namespace, name } = splitKey(key)
      const database = databaseCache.get(namespace, name)
      if (database === undefined) return
      const api = (resource) => client.resource(resource, namespace)
      const pod = podCache.list(namespace).find(({ metadata }) => metadata.labels?.owner === database.metadata.uid)
      const act = database.metadata.deletionTimestamp ? finalize : reconcile
      return act({ api, database, pod, bug, seenFinishing })
    })
    const enqueue = (database) => queue.add(keyOf(database))
    const enqueueOwner = ({ metadata }) => queue.add(`${metadata.namespace}/${metadata.labels?.database}`)
    databaseCache.onChange({ add: enqueue, update: (_, database) => enqueue(database) })
    podCache.onChange({
      add: enqueueOwner,
      delete: enqueueOwner,
      update: (before, pod) => {
        if (before.status.phase === 'Running' && pod.status.phase === 'Succeeded') seenFinishing.add(pod.metadata.uid)
        enqueueOwner(pod)
      },
    })
  }
}

async function reconcile({ api, database, pod, bug, seenFinishing }) {
  const { name, uid, finalizers = [] } = database.metadata
  const phase = database.status?.phase
  const setPhase = (phase) => api(databases).patch(name, { status: { phase } }, { type: 'merge', subresource: 'status' })
  // The cache may be behind: create nothing for a Database that is already gone.
  const live = await api(databases).get(name).catch(ignore(404))
  if (live?.metadata.uid !== uid || live.metadata.deletionTimestamp || live.status?.phase === 'Failed') return

  if (!finalizers.includes(finalizer)) {
    const add = () => api(databases).update(withFinalizers(database, [...finalizers, finalizer]))
    if (bug !== 'ignored-conflict') await add()
    else if (live.status === undefined) await add().catch(ignore(409))
  }

  const labels = { database: name, owner: uid }
  const owned = { labels, ownerReferences: [{ apiVersion: 'example.com/v1', kind: 'Database', name, uid }] }
  const create = (resource, metadata, fields) =>
    api(resource).create({ apiVersion: 'v1', kind: resource.kind, metadata, ...fields })
  /** Returns whether it created the object. */
  const ensure = async (resource, metadata, fields) => {
    const found = await api(resource).get(name).catch(ignore(404))
    if (found && found.metadata.labels?.owner !== uid) throw new Error(`an old ${resource.kind} still exists`)
    if (!found) await create(resource, { name, ...metadata }, fields)
    return !found
  }

  if (pod === undefined) {
    const spec = { restartPolicy: 'Never', containers: [{ name: 'init', image: 'db:1', command: ['sleep', '0.3'] }] }
    if (bug === 'generated-name') await create(pods, { generateName: `${name}-`, ...owned }, { spec })
    else await ensure(pods, owned, { spec })
  }
  try {
    const requests = { storage: database.spec.size }
    await ensure(claims, { labels }, { spec: { accessModes: ['ReadWriteOnce'], resources: { requests } } })
  } catch (error) {
    if (bug === 'no-retry') return setPhase('Failed')
    throw error
  }
  const isNew = await ensure(secrets, owned, { stringData: { password: crypto.randomUUID() } })
  if (isNew || bug !== 'partial-create') await ensure(services, owned, { spec: { ports: [{ port: 5432 }] } })

  const isInitialized = bug === 'edge-triggered' ? seenFinishing.has(pod?.metadata.uid) : pod?.status.phase === 'Succeeded'
  const next = isInitialized || phase === 'Ready' ? 'Ready' : 'Initializing'
  if (next !== live.status?.phase) await setPhase(next)
}

async function finalize({ api, database, bug }) {
  const { name, uid, finalizers = [] } = database.metadata
  const claim = await api(claims).get(name).catch(ignore(404))
  if (claim && bug === 'delete-by-name') await api(claims).delete(name)
  else if (claim?.metadata.labels?.owner === uid) await api(claims).delete(name, { preconditions: { uid: claim.metadata.uid } })
  const remaining = finalizers.filter((other) => other !== finalizer)
  await api(databases).update(withFinalizers(database, remaining)).catch(ignore(404))
}

function withFinalizers(object, finalizers) {
  return { ...object, metadata: { ...object.metadata, finalizers } }
}
