/** `skedia pause`: sends SIGSTOP. A paused leader is harder to detect, because its sockets stay open. */
import { faultCommand } from '../faults/fault-command.ts'

export const pause = faultCommand({
  action: 'pause',
  done: {
    machine: 'frozen, with its control plane and pods',
    node: 'frozen, with its pods',
    kubelet: 'paused with SIGSTOP; its pods go on, unlike with node/NAME',
    other: 'paused with SIGSTOP: its sockets stay open',
  },
})
