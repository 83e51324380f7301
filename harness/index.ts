/** The harness's entry point for `skedia up`. */
export { RegisterCheck } from './register-check.ts'
