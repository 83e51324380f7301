/** Bugs to plant in the apiserver, its clients and the controllers. */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

export const planeBugs: readonly SourcePatch[] = [
  {
    name: 'an-update-ignores-its-resource-version',
    file: 'apiserver/registry/update.ts',
    find: 'version !== current.metadata.resourceVersion',
    replace: 'false',
  },
  {
    name: 'a-list-does-not-wait-for-the-cache',
    file: 'apiserver/cacher/fresh-objects.ts',
    find: 'await cacher.waitFor(wanted,',
    replace: 'await cacher.waitFor(0,',
  },
  {
    name: 'a-second-page-is-of-a-later-version',
    file: 'apiserver/verbs/list.ts',
    find: 'token.revision > 0 ? token.revision : undefined',
    replace: 'undefined',
  },
  {
    name: 'a-resumed-watch-repeats-an-event',
    file: 'lib/client/reflector.ts',
    find: 'resourceVersion: from,',
    replace: 'resourceVersion: String(Math.max(1, Number(from) - 1)),',
  },
  {
    name: 'a-bookmark-runs-ahead-of-events',
    file: 'apiserver/verbs/watch.ts',
    find: 'bookmark(options.cacher.revision)',
    replace: 'bookmark(options.cacher.revision + 20)',
  },
  {
    name: 'a-reflector-continues-after-410',
    file: 'lib/client/reflector.ts',
    find: 'if (isGone(error)) resourceVersion = undefined',
    replace: "if (isGone(error)) resourceVersion = '0'",
  },
  {
    name: 'a-recreated-object-keeps-its-uid',
    file: 'apiserver/registry/metadata.ts',
    find: 'uid: uuid(parts.random),',
    replace:
      "uid: object.kind === 'ConfigMap' ? object.metadata.namespace + object.metadata.name : uuid(parts.random),",
  },
  {
    name: 'a-binding-overwrites-the-node',
    file: 'apiserver/subresources/binding.ts',
    find: "if (present !== '')",
    replace: 'if (false)',
  },
  {
    name: 'a-leader-ignores-its-lease-expiry',
    file: 'lib/client/leadership/term-deadline.ts',
    find: 'const leftMs = this.#expiresMs -',
    replace: 'const leftMs = this.#expiresMs + 9 * this.#config.renewDeadlineMs -',
  },
  {
    name: 'a-pod-below-the-partition-is-updated',
    file: 'controllers/statefulset/plan.ts',
    find: 'index < untouched ? current : update',
    replace: 'update',
    workload: 'statefulsets',
  },
  {
    name: 'a-statefulset-deletes-by-force',
    file: 'controllers/statefulset/controller.ts',
    find: 'context.delete(podResource, pod)',
    replace: 'context.delete(podResource, pod, { gracePeriodSeconds: 0 })',
  },
  {
    name: 'a-daemonset-counts-an-unavailable-pod-as-available',
    file: 'controllers/daemonset/plan.ts',
    find: '!pod || !isAvailable(observed, pod)) missing',
    replace: '!pod) missing',
    workload: 'daemonsets',
  },
  {
    name: 'a-controller-reacts-to-its-own-write-forever',
    file: 'controllers/endpoints/endpoints-plan.ts',
    find: 'existing?.metadata.annotations ?? {}',
    replace: "{ seen: existing?.metadata.resourceVersion ?? '' }",
  },
  {
    name: 'the-collector-finds-owners-by-name',
    file: 'controllers/garbage-collector/live-reads.ts',
    find: 'live.metadata.uid === identity.uid ? live : undefined',
    replace: 'live',
  },
  {
    name: 'the-collector-takes-an-uncached-owner-for-deleted',
    file: 'controllers/garbage-collector/controller.ts',
    find: 'collector.absent.has(scoped) ?',
    replace: 'collector.graph.get(scoped.uid)?.isVirtual !== false ?',
    workload: 'ownership',
  },
  {
    name: 'the-collector-orphans-only-cached-dependents',
    file: 'controllers/garbage-collector/orphaning.ts',
    find: 'collector.kinds.catchUp(orphanPatience)',
    replace: 'Promise.resolve([])',
    workload: 'ownership',
  },
  {
    name: 'the-collector-ignores-the-record-of-orphaned-owners',
    file: 'controllers/garbage-collector/controller.ts',
    find: "? 'orphaning' : 'dangling'",
    replace: "? 'dangling' : 'dangling'",
    workload: 'custom-owners',
  },
  {
    name: 'the-collector-releases-an-owner-before-it-records-it',
    file: 'controllers/garbage-collector/orphaning.ts',
    find: 'if (missing.length > 0) await collector.orphaned.add(',
    replace: `const kind = await collector.resolver.resolve(owner, owner.uid)
      const live = kind && (await readLive(context.client, kind, owner))
      if (live) await context.removeFinalizer(kind, live, orphanFinalizer)
      if (missing.length > 0) await collector.orphaned.add(`,
    workload: 'custom-owners',
  },
  {
    name: 'a-failed-post-start-hook-is-ignored',
    file: 'kubelet/containers/container-start.ts',
    find: 'await runPostStart(context, request, id)',
    replace: 'undefined',
    workload: 'containers',
  },
  {
    name: 'the-collector-does-not-wait-for-discovered-kinds',
    file: 'controllers/framework/all-kinds.ts',
    find: '...this.#common, ...kinds,',
    replace: '...this.#common,',
    workload: 'custom-owners',
  },
  {
    name: 'one-failed-probe-counts-as-a-failure',
    file: 'kubelet/probes/container-probes.ts',
    find: 'const hasFailed = tally.failures >=',
    replace: 'const hasFailed = tally.failures >= 1 || 0 >=',
    workload: 'containers',
  },
  {
    name: 'a-recreate-rollout-does-not-wait-for-old-pods',
    file: 'controllers/deployment/plan.ts',
    find: ' || areOldPodsRunning(draft)',
    replace: '',
    workload: 'deployments',
  },
  {
    name: 'a-rollout-counts-pods-that-it-has-given-up',
    file: 'controllers/deployment/rolling.ts',
    find: 'Math.min(availableOf(set), replicaSetSize(set))',
    replace: 'availableOf(set)',
    workload: 'deployments',
  },
  {
    name: 'a-rollout-surges-by-one-pod-too-many',
    file: 'controllers/deployment/rolling.ts',
    find: 'fenceposts(deployment).maxSurge - total',
    replace: 'fenceposts(deployment).maxSurge + 1 - total',
    workload: 'deployments',
  },
]
