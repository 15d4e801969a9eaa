// The field below a running command, in which the user types its input. keyboard.go is the other side.
import { element } from "./dom.js";

/** The labels of the field, by the escape sequence with which a command asks for it. */
const labels = new Map([
  ["\x1b_input\x1b\\", "Input for this command; Ctrl-D ends it"],
  ["\x1b_more\x1b\\", "The command is incomplete; type its next line"],
  ["\x1b_secret\x1b\\", "Password; it becomes part of the link"],
]);

/** @param {string} text A link cannot hold half of a surrogate pair, so replace it before the cluster sees it. */
export const wellFormed = (text) => new TextDecoder().decode(new TextEncoder().encode(text));

/** @type {(event: KeyboardEvent) => boolean} */
export const isEnter = (event) => event.key === "Enter" && !event.shiftKey && !event.isComposing;

export class Answer {
  #field = element("input", { className: "answer", autocomplete: "off", autocapitalize: "off", spellcheck: false });
  #output;
  #prompt;

  /**
   * @param {HTMLElement} output of the command
   * @param {HTMLTextAreaElement} prompt the command line, which lends the focus
   * @param {(lines: string) => void} send
   * @param {() => void} interrupt
   */
  constructor(output, prompt, send, interrupt) {
    this.#output = output;
    this.#prompt = prompt;
    const field = this.#field;
    field.onkeydown = (event) => {
      if (isEnter(event)) send(wellFormed(field.value) + "\n");
      else if (event.ctrlKey && event.key === "d" && !field.value) send("");
      else if (event.ctrlKey && event.key === "c" && field.selectionStart === field.selectionEnd) interrupt();
      else return;
      event.preventDefault();
      field.value = "";
    };
    field.onpaste = (event) => {
      const text = field.value + (event.clipboardData?.getData("text") ?? "").replaceAll("\r\n", "\n");
      const end = text.lastIndexOf("\n") + 1;
      if (!end) return;
      event.preventDefault();
      send(wellFormed(text.slice(0, end)));
      field.value = text.slice(end);
    };
  }

  /** @param {string} text a piece of output. If it asks for input, ask shows the field and returns true. */
  ask(text) {
    const label = labels.get(text), field = this.#field;
    if (!label) return false;
    field.placeholder = field.ariaLabel = label;
    field.type = text.includes("secret") ? "password" : "text";
    if (field.isConnected) return true;
    this.#output.after(field);
    if (!this.#prompt.disabled && !this.#prompt.value) field.focus();
    return true;
  }

  close() {
    if (document.activeElement === this.#field) this.#prompt.focus();
    this.#field.remove();
  }
}
