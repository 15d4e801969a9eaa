// Keeps an exception in one part of the page from stopping the others.
import { html, Component } from "./ui.js";

// Boundary shows its children. If one of them throws an exception, it shows an error message instead, in which `what` names this part.
export class Boundary extends Component {
  state = { error: null };

  componentDidCatch(error) {
    console.error(error);
    this.setState({ error });
  }

  render({ what, children }, { error }) {
    if (!error) return children;
    return html`<section class="view" aria-label=${what}><div class="problem" role="alert">
      <h2>${what} has stopped because of an error in the console.</h2>
      <code class="line">${error.message || String(error)}</code>
      <p class="actions"><button class="main" onClick=${() => this.setState({ error: null })}>Try again</button></p></div></section>`;
  }
}
