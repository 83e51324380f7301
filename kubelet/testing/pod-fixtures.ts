/** Small pods, records and observations for the kubelet's tests. */
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import type { Container, PodSpec } from '../../lib/api/types.ts'
import type * as api from '../../lib/api/types.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import type { PodObservation } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerRecord } from '../runtime/oci-runtime.ts'
import { containerSpecHash } from '../containers/spec-hash.ts'

export const fixtureNowMs = 1_767_225_600_000

export function podWithSpec(spec: Partial<PodSpec> = {}, name = 'web'): KubeletPod {
  return persisted<api.Pod>({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', uid: `uid-${name}`, resourceVersion: '1' },
    spec: { nodeName: 'n1', containers: [testContainer('c')], ...spec },
  })
}

export function testContainer(name: string, more: Partial<Container> = {}): Container {
  return { name, image: 'skedia.local/web:1', ...more }
}

export function sandboxOf(more: Partial<PodSandbox> = {}): PodSandbox {
  return {
    id: 's1',
    podUid: 'uid-web',
    podNamespace: 'default',
    podName: 'web',
    ip: '10.244.0.2',
    createdAtMs: fixtureNowMs,
    namespaces: { usesHostIpc: false, usesHostPid: false, runtimeHandler: '' },
    isReady: true,
    ...more,
  }
}

export function testContainerRecord(
  containerName: string,
  more: Partial<ContainerRecord> = {},
): ContainerRecord {
  const attempt = more.attempt ?? 0
  return {
    id: `${containerName}-${attempt}`,
    podUid: 'uid-web',
    podNamespace: 'default',
    podName: 'web',
    containerName,
    kind: 'main',
    attempt,
    sandboxId: 's1',
    specHash: containerSpecHash(testContainer(containerName)),
    image: 'skedia.local/web:1',
    imageId: 'sha256:1',
    state: 'running',
    createdAtMs: fixtureNowMs,
    startedAtMs: fixtureNowMs,
    ...more,
  }
}

/** The record of an exited container. */
export function endedOf(
  containerName: string,
  exitCode: number,
  more: Partial<ContainerRecord> = {},
): ContainerRecord {
  return testContainerRecord(containerName, {
    state: 'exited',
    exitCode,
    finishedAtMs: fixtureNowMs,
    ...more,
  })
}

export function observationOf(more: Partial<PodObservation> = {}): PodObservation {
  return {
    sandbox: sandboxOf(),
    containers: [],
    sandboxWork: {},
    work: new Map(),
    termination: undefined,
    ...more,
  }
}
