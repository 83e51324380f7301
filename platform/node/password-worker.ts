/** The thread that `password-thread` starts: bcrypt, one task after the other. */
import bcrypt from 'bcryptjs'
import type { PasswordResult, PasswordTask } from './password-thread.ts'
import { serveTasks } from './worker-thread.ts'

/** etcd's `--bcrypt-cost` by default. */
const defaultCost = 10

function answerOf({ password, hash, cost }: PasswordTask): PasswordResult {
  if (hash === undefined) return bcrypt.hashSync(password, cost ?? defaultCost)
  // A malformed hash matches no password.
  return /^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$/.test(hash) && bcrypt.compareSync(password, hash)
}

serveTasks(answerOf)
