export interface Changed {
  readonly isDone: boolean
  readonly why: string
}
