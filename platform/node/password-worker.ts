/** The thread that `password-thread` starts: bcrypt, one task after the other. */
import bcrypt from 'bcryptjs'
import type { PasswordAnswer, PasswordTask } from './password-thread.ts'
import { serveTasks } from './worker-thread.ts'

/** etcd's `--bcrypt-cost` by default. */
const defaultCost = 10

function answerOf({ password, hash, cost }: PasswordTask): PasswordAnswer {
  if (hash === undefined) return bcrypt.hashSync(password, cost ?? defaultCost)
  // The form first: a malformed hash is no password's.
  return /^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$/.test(hash) && bcrypt.compareSync(password, hash)
}

serveTasks(answerOf)
