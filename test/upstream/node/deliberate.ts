/** Where Skedia's kubelet differs on purpose. `docs/reference/differences.md` lists these. */
import type { Deliberate } from '../cluster/deliberate.ts'
import { absent } from '../cluster/transcript.ts'

export const deliberateNodeDifferences: readonly Deliberate[] = [
  {
    when: 'A container has been created',
    kubernetes: "It omits `user` from the container's status, because containerd 1.6 does not report it",
    skedia: 'It reports the user and the groups, as the API specifies',
    explains: ({ key, upstream }) => key.endsWith(' status.user') && upstream === absent,
  },
  {
    when: 'The node cannot grant a capability or an OOM score',
    kubernetes: 'It runs the container without it, and says nothing',
    skedia: 'It also records a `LimitedByNode` Event, because the program may fail much later',
    explains: ({ key }) => key.endsWith(' events.LimitedByNode'),
  },
  {
    when: 'A capability is dropped with its prefix, as in `CAP_NET_RAW`',
    kubernetes: 'It ignores the name, so the container keeps the capability',
    skedia: 'It drops the capability, so that a container has no privilege that its author meant to remove',
    explains: ({ key, upstream, skedia }, history) =>
      / log\.Cap/.test(key) &&
      /drop"?: ?\[[^\]]*CAP_NET_RAW/.test(history) &&
      Number.parseInt(upstream, 16) - Number.parseInt(skedia, 16) === 1 << 13,
  },
  {
    when: 'A hook sends an HTTP request',
    kubernetes: 'It accepts gzip, and keeps the connection open',
    skedia: 'It closes the connection, as after a probe, because it does not read the body',
    explains: ({ upstream, skedia }) =>
      upstream.replace('Accept-Encoding: gzip|Accept: */*|', 'Accept: */*|Connection: close|') === skedia,
  },
  {
    when: 'A pod ends after a container was restarted',
    kubernetes: "It removes the earlier attempt, and with it the container's `lastState`",
    skedia: 'It keeps both until the pod is deleted, so that the failure can still be examined',
    isRace: true,
    explains: ({ key, upstream }, history) =>
      key.endsWith(' status.lastState') &&
      upstream === absent &&
      history.includes('restartPolicy: OnFailure'),
  },
]
