/** The worker of `password-thread.ts`. It runs bcrypt tasks sequentially. */
import bcrypt from 'bcryptjs'
import type { PasswordResult, PasswordTask } from './password-thread.ts'
import { serveTasks } from './worker-thread.ts'

/** The default of etcd's `--bcrypt-cost`. */
const defaultCost = 10

function runTask({ password, hash, cost }: PasswordTask): PasswordResult {
  if (hash === undefined) return bcrypt.hashSync(password, cost ?? defaultCost)
  // A malformed hash matches no password.
  return /^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$/.test(hash) && bcrypt.compareSync(password, hash)
}

serveTasks(runTask)
