/** Bugs that remove a guard which exists for a race, such as a live read behind a cache. */
import type { Patch } from '../../harness/sim/search/patch.ts'

export const raceBugs: readonly Patch[] = [
  {
    // Kubernetes issue 42639.
    name: 'an-adoption-trusts-the-cached-owner',
    file: 'controllers/framework/adoption.ts',
    find: ' && (await canAdopt(options))',
    replace: '',
  },
  {
    name: 'the-term-is-checked-before-the-transaction',
    file: 'apiserver/leadership/term-guard.ts',
    find: 'const name = objectKey(leases, term.namespace, term.leaseName)',
    replace: 'await this.confirm(term); return send(request); const name = ""',
  },
  {
    name: 'an-adoption-takes-a-successor-for-the-owner',
    file: 'controllers/framework/adoption.ts',
    find: '&& !isReplaced',
    replace: '',
  },
  {
    name: 'a-cronjob-trusts-its-cached-status',
    file: 'controllers/cronjob/controller.ts',
    find: 'await ignoreNotFound(context.client.resource(cronJobs, namespace).get(name, { signal }))',
    replace: 'cached',
  },
  {
    name: 'a-cronjob-takes-an-uncached-job-for-deleted',
    file: 'controllers/cronjob/controller.ts',
    find: 'if (isActive)',
    replace: 'if (false)',
  },
  {
    name: 'a-device-is-freed-because-its-pod-is-uncached',
    file: 'controllers/devices/claims.ts',
    find: 'if (isPod && pod?.metadata.uid !== consumer.uid)',
    replace: 'if (false)',
  },
  {
    name: 'endpoints-are-deleted-because-their-service-is-uncached',
    file: 'controllers/endpoints/controller.ts',
    find: 'if (live) return afterCacheMiss',
    replace: '',
  },
  {
    name: 'a-job-ignores-its-expectations',
    file: 'controllers/job/controller.ts',
    find: 'expectations.isSatisfied(job.metadata.uid)',
    replace: 'true',
  },
  {
    name: 'a-daemonset-ignores-its-expectations',
    file: 'controllers/daemonset/controller.ts',
    find: 'expectations.isSatisfied(set.metadata.uid)',
    replace: 'true',
  },
  {
    name: 'a-token-is-deleted-because-its-account-is-uncached',
    file: 'controllers/service-account-token.ts',
    find: "accountName === '' ?",
    replace: 'true ?',
  },
  {
    name: 'a-job-expires-by-its-cached-ttl',
    file: 'controllers/ttl-after-finished.ts',
    find: 'if (liveExpiryMs > context.nowMs())',
    replace: 'if (false)',
  },
  {
    name: 'a-volume-is-released-because-its-claim-is-uncached',
    file: 'controllers/volumes/binder.ts',
    find: 'live.metadata.uid === uid ? live : undefined',
    replace: 'undefined',
  },
  {
    name: 'a-claim-is-released-because-its-pod-is-uncached',
    file: 'controllers/volumes/protection.ts',
    find: 'live?.items.some(isUser) ?? false',
    replace: 'false',
  },
  {
    name: 'an-uncached-attachment-is-overlooked',
    file: 'controllers/volumes/attach-detach.ts',
    find: 'return [...cached, ...live]',
    replace: 'return cached',
  },
  {
    name: 'a-quota-is-recounted-from-stale-caches',
    file: 'controllers/resource-quota/controller.ts',
    find: 'return deepEqual(live, cached)',
    replace: 'return true',
  },
  {
    name: 'the-pod-collector-trusts-its-cache-of-nodes',
    file: 'controllers/pod-gc.ts',
    find: 'await ignoreNotFound(context.client.resource(nodes).get(name, { signal: options.signal }))',
    replace: 'undefined',
  },
  {
    name: 'a-pod-overtakes-its-network-policy',
    file: 'kubelet/network/policy-gate.ts',
    find: 'await informer.current(this.#signal)',
    replace: 'informer.orEmpty',
  },
  {
    name: 'a-new-leader-trusts-its-warm-caches',
    file: 'lib/client/leadership/replica.ts',
    find: 'this.informers.catchUp()',
    replace: '',
  },
  {
    name: 'a-status-is-written-to-a-successor-of-its-pod',
    file: 'kubelet/pods/status-manager.ts',
    find: 'if (current.metadata.uid !== uid)',
    replace: 'if (false)',
  },
]
