/** A pending email notification about a new article. */
export interface DueMail {
  readonly id: string;
  readonly articleId: string;
  readonly title: string;
  readonly author: string;
  readonly excerpt: string;
}

export interface Message {
  readonly from: string;
  readonly to: string;
  readonly subject: string;
  readonly text: string;
  readonly messageId: string;
}

/** Builds the notification email for a new article. The Message-ID stays the same across retries. */
export function toMessage(mail: DueMail, addresses: { readonly from: string; readonly to: string }): Message {
  return {
    ...addresses,
    subject: `New article: ${mail.title}`,
    text: `${mail.author} has written "${mail.title}":\n\n${mail.excerpt}\n\nRead it at /articles/${mail.articleId}\n`,
    messageId: `<mail-${mail.id}@blog.example>`,
  };
}
